package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"time"
)

// A driver is a program in the directory drivers that runs cycles with the client of one language.
// Its arguments are the number of workers, which share one client, and a node's URL. Its
// credentials are in the environment. For each line on its standard input, it prints how many cycles
// have finished and, optionally, how many threads have been started. At the end of the input it
// exits, and it does so with an error as soon as a cycle fails.

// driverCycles measures a running driver.
func (b *bench) driverCycles(ctx context.Context, d *driver, warmUp time.Duration) (*cycleRun, error) {
	for n := (counts{}); n.cycles < 10*compared; pause(ctx, 10*time.Millisecond) { // until the workers are up to speed
		var err error
		if n, err = d.count(); err != nil {
			return nil, err
		}
	}
	pause(ctx, warmUp)
	before, err := d.count()
	if err != nil {
		return nil, err
	}
	cpu, begun := b.host.cpu(), time.Now()
	pause(ctx, b.time)
	after, err := d.count()
	took, n := time.Since(begun), after.cycles-before.cycles
	return &cycleRun{
		Clients: compared, PerSecond: float64(n) / took.Seconds(), ServerCPU: per(b.host.cpu()-cpu, n),
		Threads: 1000 * float64(after.threads-before.threads) / float64(max(n, 1)),
	}, err
}

// driver is a running driver.
type driver struct {
	cmd    *exec.Cmd
	in     io.WriteCloser
	out    *bufio.Reader
	stderr bytes.Buffer
}

func startDriver(ctx context.Context, s *service, node int, command []string) (*driver, error) {
	d := &driver{cmd: exec.CommandContext(ctx, command[0], slices.Concat(command[1:], []string{strconv.Itoa(compared), s.urls[node]})...)}
	d.cmd.Env = append(os.Environ(), "DOUBLEDUTCH_SERVER=", "DOUBLEDUTCH_API_KEY="+s.accessToken, "DOUBLEDUTCH_CA_CERT="+s.caFile)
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

// counts is what a driver has done so far.
type counts struct{ cycles, threads int64 }

func (d *driver) count() (n counts, err error) {
	if _, err := io.WriteString(d.in, "\n"); err != nil {
		return n, err
	}
	line, err := d.out.ReadString('\n')
	if err != nil {
		return n, err
	}
	_, err = fmt.Sscan(line+"0", &n.cycles, &n.threads)
	return n, err
}

func (d *driver) stop() error {
	_ = d.in.Close() // fails only if the driver has exited, which Wait reports
	if err := d.cmd.Wait(); err != nil {
		return fmt.Errorf("%w\n%s", err, &d.stderr)
	}
	return nil
}
