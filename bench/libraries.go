package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The workloads that the page refers to outside their rows.
const (
	pythonName  = "Python, one client of a follower, threads"
	asyncioName = "Python, one client of a follower, asyncio"
	javaName    = "Java, one client of a follower"
	renewalName = "HTTP API, a renewal instead of a cycle"
)

// The warm-ups of the drivers, as multiples of the time of a measurement. The JVM compiles for many
// seconds, and meanwhile runs at a fraction of its later speed.
const (
	scriptWarmUp = 1
	jvmWarmUp    = 10
)

// librarySetup returns the production configuration with a workload for each way to use it.
func librarySetup(o *options) setup {
	all := []workload{
		overAllNodes("Go, a client of all nodes for each worker", connectGoClient),
		sharedGoClient(compared),
		sharedGoClient(manyCallers),
		driverWorkload(pythonName, o, scriptWarmUp, preparePython("cycles.py")),
		driverWorkload(asyncioName, o, scriptWarmUp, preparePython("cycles_asyncio.py")),
		driverWorkload("TypeScript, one client of a follower", o, scriptWarmUp, prepareTypeScript),
		driverWorkload(javaName, o, jvmWarmUp, prepareJava),
		overAllNodes("Redis protocol, `SET NX PX`", connectRESP),
		{"Redis protocol, `SET NX PX`, pipelined on one connection to the leader", pipelinedCycles},
		overAllNodes("Redis protocol, bsm/redislock", connectRedislock),
		overAllNodes(renewalName, connectRenewer),
	}
	return setup{productionName, production.start, slices.DeleteFunc(all, func(w workload) bool { return !wanted(w.name, o.only) })}
}

func pipelinedCycles(ctx context.Context, b *bench) (*cycleRun, error) {
	node, err := b.service.leader(ctx)
	if err != nil {
		return nil, err
	}
	conn, err := b.service.dialPipeline(ctx, node)
	if err != nil {
		return nil, err
	}
	defer conn.close()
	return b.through(conn.newTask).cycles(ctx, compared)
}

// A driver is a program in the directory drivers that runs cycles with the client of one language.
// Its arguments are the number of workers, which share one client, and a node's URL. Its
// credentials are in the environment. For each line on its standard input, it prints how many cycles
// have finished and, optionally, how many threads have been started. At the end of the input it
// exits, and it does so with an error as soon as a cycle fails.

// prepareFunc compiles a driver if necessary, and returns its command line. root is the repository,
// and dir a directory for build output.
type prepareFunc func(ctx context.Context, root, dir string) ([]string, error)

func preparePython(script string) prepareFunc {
	return func(_ context.Context, root, _ string) ([]string, error) {
		return []string{"env", "PYTHONPATH=" + filepath.Join(root, "clients/python"), "python3", "-B", filepath.Join(root, "bench/drivers", script)}, nil
	}
}

func prepareTypeScript(ctx context.Context, root, _ string) ([]string, error) {
	err := compile(ctx, "node", filepath.Join(root, "clients/typescript/build.mjs"))
	return []string{"node", filepath.Join(root, "bench/drivers/cycles.mjs")}, err
}

func prepareJava(ctx context.Context, root, dir string) ([]string, error) {
	classes := filepath.Join(dir, "classes")
	args := []string{"-encoding", "UTF-8", "-d", classes, filepath.Join(root, "bench/drivers/Cycles.java")}
	err := filepath.WalkDir(filepath.Join(root, "clients/java/client/src/main/java/io"), func(path string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(path, ".java") {
			args = append(args, path)
		}
		return err
	})
	if err == nil {
		err = compile(ctx, "javac", args...)
	}
	return []string{"java", "-cp", classes, "Cycles"}, err
}

func compile(ctx context.Context, program string, args ...string) error {
	if out, err := exec.CommandContext(ctx, program, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", program, err, out)
	}
	return nil
}

// driverWorkload runs a driver against a follower. These clients stay at a random node, and most
// nodes are followers.
func driverWorkload(name string, o *options, warmUp int, prepare prepareFunc) workload {
	var command []string // set in the first round
	return workload{name, func(ctx context.Context, b *bench) (_ *cycleRun, err error) {
		if command == nil {
			if command, err = prepare(ctx, o.root, b.host.shared); err != nil {
				return nil, err
			}
		}
		leader, err := b.service.leader(ctx)
		if err != nil {
			return nil, err
		}
		d, err := startDriver(ctx, b.service, (leader+1)%len(b.service.urls), command)
		if err != nil {
			return nil, err
		}
		run, err := b.driverCycles(ctx, d, time.Duration(warmUp)*b.time)
		return run, errors.Join(d.stop(), err)
	}}
}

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
