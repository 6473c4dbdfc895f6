package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"
)

// options holds the command-line flags.
type options struct {
	rounds   int
	time     time.Duration
	only     string
	root     string
	out      string
	bin      string
	render   bool
	beside   string
	scale    bool
	clients  bool
	distance bool
	memory   bool
	overload bool
	renewals bool
	at       string
	ceiling  int
	hold     int
	quota    int
	waiters  int
	most     int
}

func main() {
	var o options
	flag.IntVar(&o.rounds, "rounds", 5, "number of rounds; the tables show the median and the range")
	flag.DurationVar(&o.time, "time", 3*time.Second, "duration of each measurement")
	flag.StringVar(&o.only, "only", "", "measure only the systems and clients whose names contain one of these comma-separated words")
	flag.StringVar(&o.root, "root", "..", "root of the repository")
	flag.StringVar(&o.out, "out", "", "write the page and plots below this directory (default: the root)")
	flag.StringVar(&o.bin, "bin", "", "use the doubledutch and etcd binaries in this `directory`, instead of building them")
	flag.BoolVar(&o.render, "render", false, "rewrite the page and plots from the saved results, without measuring")
	flag.StringVar(&o.beside, "beside", "", "only print server CPU per cycle relative to this other doubledutch `binary`")
	flag.BoolVar(&o.scale, "scale", false, "measure one node with many locks, waiters and sessions")
	flag.BoolVar(&o.clients, "clients", false, "compare the Python, TypeScript and Java clients with their languages' etcd and Redis libraries")
	flag.BoolVar(&o.distance, "distance", false, "compare with etcd when the nodes are far apart")
	flag.BoolVar(&o.memory, "memory", false, "check that the default server limits fit 256MiB, 1GiB and 2GiB of memory; -only selects among these sizes")
	flag.BoolVar(&o.overload, "overload", false, "compare with etcd when the load exceeds the capacity")
	flag.BoolVar(&o.renewals, "renewals", false, "measure a client with many leases on a distant cluster; -only selects among ceiling, half and twice")
	flag.StringVar(&o.at, "at", "", "with -renewals, measure only at the leader or only at a follower")
	flag.IntVar(&o.ceiling, "ceiling", 0, "with -renewals, assume this ceiling in leases, instead of searching for it")
	flag.IntVar(&o.hold, "hold", 0, "used by -renewals to start a subprocess with this many leases")
	flag.IntVar(&o.quota, "quota", 0, "used by -overload to start a subprocess that limits the CPU time of this process ID")
	flag.IntVar(&o.waiters, "waiters", 0, "used by -memory to start a subprocess with this many waiters")
	flag.IntVar(&o.most, "most", 1_000_000, "with -scale, the largest size to measure")
	flag.Parse()
	if o.out == "" {
		o.out = o.root
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	mode := comparePeers
	switch {
	case o.scale:
		mode = scale
	case o.clients:
		mode = compareLanguages
	case o.distance:
		mode = compareDistances
	case o.memory:
		mode = checkMemory
	case o.overload:
		mode = compareOverloads
	case o.renewals:
		mode = measureRenewals
	case o.hold > 0:
		mode = holdLeases
	case o.quota > 0:
		mode = enforceQuota
	case o.waiters > 0:
		mode = keepWaiting
	case o.beside != "":
		mode = printBeside
	}
	if err := mode(ctx, &o); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

var started = time.Now()

// progress prints a line with the elapsed time.
func progress(format string, args ...any) {
	fmt.Fprintf(os.Stderr, "%6s  %s\n", time.Since(started).Round(time.Second), fmt.Sprintf(format, args...))
}

// withBinary builds the server into a temporary directory, and calls work with that directory.
func withBinary(ctx context.Context, o *options, work func(shared string) error) error {
	shared, err := os.MkdirTemp("", "doubledutch-bench")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(shared) }()
	if err := os.Chmod(shared, 0o755); err != nil { // some servers run as another user
		return err
	}
	if err := o.provide(ctx, o.root, "./cmd/doubledutch", filepath.Join(shared, "doubledutch")); err != nil {
		return err
	}
	return work(shared)
}

// provide is like build, unless the binary is to be taken from o.bin.
func (o *options) provide(ctx context.Context, dir, pkg, binary string) error {
	if o.bin == "" {
		return build(ctx, dir, pkg, binary)
	}
	built, err := filepath.Abs(filepath.Join(o.bin, filepath.Base(binary)))
	if err != nil {
		return err
	}
	if _, err := os.Stat(built); err != nil {
		return err
	}
	return os.Symlink(built, binary)
}

// build builds the package pkg of the module in dir. It keeps the symbols, so that a profiler can
// be attached to a run.
func build(ctx context.Context, dir, pkg, binary string) error {
	progress("building %s", filepath.Base(binary))
	cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-o", binary, pkg)
	cmd.Dir, cmd.Stderr = dir, os.Stderr
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("building %s: %w", pkg, err)
	}
	return nil
}

// withSystem starts a system, runs work against it, and stops it.
func withSystem(ctx context.Context, o *options, shared string, start startFunc, work func(context.Context, *bench) error) error {
	// If a client fails while it holds a lock, the others would wait forever. The limit leaves room
	// for the warm-ups of all libraries, and for repetitions.
	ctx, cancel := context.WithTimeout(ctx, 20*time.Minute+100*o.time)
	defer cancel()
	h, err := newHost(shared)
	if err != nil {
		return err
	}
	defer h.stop()
	service, err := start(ctx, h)
	if err != nil {
		return err
	}
	return work(ctx, &bench{host: h, service: service, warmUp: o.time / 6, time: o.time})
}

// readResults reads the saved results with this file name into r.
func readResults(o *options, name string, r any) error {
	text, err := os.ReadFile(filepath.Join(o.out, plotsDir, name))
	if err != nil {
		return err
	}
	return json.Unmarshal(text, r)
}

// saveResults saves r, so that -render can rewrite the page from it.
func saveResults(o *options, name string, r any) error {
	text, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return err
	}
	return writeFile(filepath.Join(o.out, plotsDir, name), string(text)+"\n")
}

func writeFile(path, text string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return os.WriteFile(path, []byte(text), 0o644)
}
