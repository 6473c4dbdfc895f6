package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strconv"
	"time"
)

// A driver is a running program from the directory drivers, which runs cycles with a lock library
// of one language. Its arguments are the library's name, the number of workers, which share one
// client, and a server's URL. Its credentials are in the environment.
//
// Each line on its standard input is a number of seconds. It runs cycles for that long, and then
// prints how many have finished. At the end of the input it exits, and it does so with an error if a
// cycle fails.
type driver struct {
	cmd    *exec.Cmd
	in     io.WriteCloser
	out    *bufio.Reader
	stderr bytes.Buffer
}

func startDriver(ctx context.Context, s *service, url string, command []string) (*driver, error) {
	d := &driver{cmd: exec.CommandContext(ctx, command[0], slices.Concat(command[1:], []string{strconv.Itoa(compared), url})...)}
	d.cmd.Env = environment("DOUBLEDUTCH_SERVER=", "DOUBLEDUTCH_API_KEY="+s.accessToken, "DOUBLEDUTCH_CA_CERT="+s.caFile,
		"NO_PROXY=127.0.0.1", "no_proxy=127.0.0.1")
	d.cmd.Stderr = &d.stderr
	out, err := d.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if d.in, err = d.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	d.out = bufio.NewReader(out)
	return d, d.cmd.Start()
}

func (d *driver) run(duration time.Duration) (cycles int64, err error) {
	if _, err := fmt.Fprintln(d.in, duration.Seconds()); err != nil {
		return 0, err
	}
	_, err = fmt.Fscanln(d.out, &cycles)
	return cycles, err
}

// cpu returns the driver's CPU time so far.
func (d *driver) cpu() time.Duration {
	s, _ := readStat(fmt.Sprintf("/proc/%d/stat", d.cmd.Process.Pid))
	return s.cpu
}

func (d *driver) stop() error {
	_ = d.in.Close() // fails only if the driver has exited, which Wait reports
	if err := d.cmd.Wait(); err != nil {
		return fmt.Errorf("%w\n%s", err, &d.stderr)
	}
	return nil
}

// driverCycles measures a driver after the short warm-up that precedes every measurement.
func (b *bench) driverCycles(ctx context.Context, d *driver) (*cycleRun, error) {
	return monitored(ctx, b.monitor, func() (*cycleRun, error) { return b.driverCyclesOnce(d) })
}

func (b *bench) driverCyclesOnce(d *driver) (*cycleRun, error) {
	for total := int64(0); total < 2*compared; { // until the workers have connected
		cycles, err := d.run(b.warmUp)
		if err != nil {
			return nil, err
		}
		total += cycles
	}
	server, client, begun := b.host.cpu(), d.cpu(), time.Now()
	cycles, err := d.run(b.time)
	took := time.Since(begun)
	return &cycleRun{
		Clients: compared, PerSecond: float64(cycles) / took.Seconds(),
		ServerCPU: per(b.host.cpu()-server, cycles), ClientCPU: per(d.cpu()-client, cycles),
	}, err
}
