package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// heldPoint holds the measurements for one number of held locks.
type heldPoint struct {
	Locks int  `json:"locks"`
	Take  cost `json:"take"`
	Renew cost `json:"renew"`
	Cycle cost `json:"cycle"` // on other locks
	// process memory per lock, including the garbage collector's headroom
	Bytes float64 `json:"bytes"`
	// The time from a start until the first grant, after SIGTERM and after SIGKILL.
	Restart float64 `json:"restart_seconds"`
	Recover float64 `json:"recover_seconds"`
	// SnapshotBytes is the size of a snapshot with all the locks, or 0 if it was not measured.
	SnapshotBytes int64 `json:"snapshot_bytes"`
	// The probe's latency while the locks are acquired, and while they are renewed.
	Taking   stalls `json:"while_taking"`
	Renewing stalls `json:"while_renewing"`
	// Snapshotting is nil if it was not measured.
	Snapshotting *snapshotStalls `json:"beside_snapshots,omitempty"`
}

// held measures a server with n held locks, and optionally the effect of snapshots on latency.
func (s *scaleServer) held(ctx context.Context, n int, withSnapshots bool) (p heldPoint, err error) {
	p.Locks = n
	before := s.host.memory()
	p.Taking, err = s.probe(ctx, func() (err error) {
		p.Take, err = s.all(n, acquireOne)
		return err
	})
	if err != nil {
		return p, err
	}
	s.awaitQuiet(ctx)
	p.Renewing, err = s.probe(ctx, func() (err error) {
		p.Renew, err = s.forTime(n, renewOne)
		return err
	})
	if err != nil {
		return p, err
	}
	p.Bytes = float64(s.host.memory()-before) / float64(n)
	p.Cycle, err = s.forTime(1<<20, func(c *doubledutchClient, i int) error { return cycleOne(c, fmt.Sprintf("other-%d", i)) })
	if err != nil {
		return p, err
	}
	if p.Restart, err = s.restart(ctx, syscall.SIGTERM); err != nil {
		return p, err
	}
	if withSnapshots {
		s.flags = []string{"--snapshot-size", stallsLog}
	}
	if p.Recover, err = s.restart(ctx, syscall.SIGKILL); err != nil || !withSnapshots {
		return p, err
	}
	p.Snapshotting, err = s.probeSnapshots(ctx, n)
	if p.Snapshotting != nil {
		p.SnapshotBytes = s.largestSnapshot()
	}
	return p, err
}

// awaitQuiet waits until no snapshot is being written, because its cost would distort a short
// measurement.
func (s *scaleServer) awaitQuiet(ctx context.Context) {
	pause(ctx, 1500*time.Millisecond) // a snapshot that is due starts within a second
	for s.snapshotting() && ctx.Err() == nil {
		pause(ctx, 50*time.Millisecond)
	}
}

// snapshotting reports whether a snapshot is being written.
func (s *scaleServer) snapshotting() bool {
	dirs, _ := filepath.Glob(filepath.Join(s.data(), "snapshots", "*-*.tmp"))
	return len(dirs) > 0
}

// restart stops the server with a signal, starts it on the same data, and returns the time from the
// start until the first grant.
func (s *scaleServer) restart(ctx context.Context, signal syscall.Signal) (seconds float64, err error) {
	s.closeAll()
	if err := s.end(signal); err != nil {
		return 0, err
	}
	begun := time.Now()
	if err := s.start(ctx); err != nil {
		return 0, err
	}
	seconds = time.Since(begun).Seconds()
	return seconds, s.dialAll(ctx)
}

// largestSnapshot returns the size of the largest snapshot in the data directory.
func (s *scaleServer) largestSnapshot() (largest int64) {
	dirs, _ := filepath.Glob(filepath.Join(s.data(), "snapshots", "*"))
	for _, d := range dirs {
		largest = max(largest, size(d))
	}
	return largest
}

// sessionPoint holds the measurements for one number of shared sessions.
type sessionPoint struct {
	Sessions int     `json:"sessions"`
	Open     cost    `json:"open"`
	Renew    cost    `json:"renew"`
	Bytes    float64 `json:"bytes"`
}

func (s *scaleServer) sessions(n int) (p sessionPoint, err error) {
	p.Sessions = n
	before := s.host.memory()
	p.Open, err = s.all(n, func(c *doubledutchClient, i int) error {
		return want200(c.post("/v1/sessions", `{"id":"`+scaleKey(i)+`",`+longTTL+`}`))
	})
	if err != nil {
		return p, err
	}
	p.Renew, err = s.forTime(n, func(c *doubledutchClient, i int) error {
		return want200(c.post("/v1/sessions/"+scaleKey(i)+"/renew", `{}`))
	})
	p.Bytes = float64(s.host.memory()-before) / float64(n)
	return p, err
}

// namesPoint is the server's footprint after this many lock names have been used once each.
type namesPoint struct {
	Names  int   `json:"names"`
	Cycle  cost  `json:"cycle"`
	Memory int64 `json:"memory"` // of the whole process, in bytes
	Disk   int64 `json:"disk"`
}

// names acquires and releases a new lock name in each cycle, and samples the server after each of
// the cumulative counts.
func (s *scaleServer) names(counts []int) (points []namesPoint, err error) {
	before := 0
	for _, n := range counts {
		cycle, err := s.all(n-before, func(c *doubledutchClient, i int) error { return cycleOne(c, fmt.Sprintf("name-%d", before+i)) })
		if err != nil {
			return nil, err
		}
		points = append(points, namesPoint{Names: n, Cycle: cycle, Memory: s.host.memory(), Disk: size(s.data())})
		before = n
	}
	return points, nil
}

// tablePoint is one benchmark result of the lock table alone.
type tablePoint struct {
	What string  `json:"what"`
	Held int     `json:"held"`
	NS   float64 `json:"ns"`
}

var tableLine = regexp.MustCompile(`(?m)^BenchmarkScale/([^/]+)/held=(\d+)(?:-\d+)?\s+\d+\s+([\d.]+) ns/op`)

// measureTable runs the lock table's Go benchmarks.
func measureTable(ctx context.Context, o *options) (points []tablePoint, err error) {
	var sizes []string
	for _, n := range upTo(heldSizes, o.most) {
		sizes = append(sizes, strconv.Itoa(n))
	}
	pattern := "^BenchmarkScale$/./^held=(" + strings.Join(sizes, "|") + ")$"
	cmd := exec.CommandContext(ctx, "go", "test", "-trimpath", "-vet=off", "-run", "^$", "-bench", pattern, "-benchtime", (o.time / 3).String(), "./internal/locktable")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	cmd.Dir, cmd.Stderr = o.root, os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go test -bench: %w: %s", err, out)
	}
	for _, m := range tableLine.FindAllStringSubmatch(string(out), -1) {
		held, _ := strconv.Atoi(m[2])
		ns, _ := strconv.ParseFloat(m[3], 64)
		points = append(points, tablePoint{What: strings.ReplaceAll(m[1], "_", " "), Held: held, NS: ns})
	}
	if len(points) == 0 {
		return nil, fmt.Errorf("found no benchmark results in %s", out)
	}
	return points, nil
}
