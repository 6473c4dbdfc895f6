//go:build linux

package e2e

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// These tests inspect the source to check that lease timing never depends on the wall clock. The
// lock table and the commands read no clock at all. The node uses its clock only for durations and
// deadlines, which Go computes from the monotonic clock.

// parseTree parses the non-test Go files in dir and its subdirectories, except test helper
// packages.
func parseTree(t *testing.T, dir string) (*token.FileSet, []*ast.File) {
	t.Helper()
	var paths []string
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && e.IsDir() && (strings.HasSuffix(path, "test") || e.Name() == "testdata") {
			return filepath.SkipDir
		}
		if strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") {
			paths = append(paths, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	set := token.NewFileSet()
	var files []*ast.File
	for _, path := range paths {
		f, err := parser.ParseFile(set, path, nil, 0)
		if os.IsNotExist(err) {
			continue // deleted since it was listed
		}
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, f)
	}
	if len(files) < 2 {
		t.Fatalf("there are only %d files in %s", len(files), dir)
	}
	return set, files
}

// selectors calls f for each selector expression. pkg is set if the operand is an imported package.
func selectors(files []*ast.File, f func(s *ast.SelectorExpr, pkg string)) {
	for _, file := range files {
		ast.Inspect(file, func(n ast.Node) bool {
			if s, ok := n.(*ast.SelectorExpr); ok {
				pkg := ""
				if x, ok := s.X.(*ast.Ident); ok && imports(file, x.Name) {
					pkg = x.Name
				}
				f(s, pkg)
			}
			return true
		})
	}
}

// imports reports whether the file has an unaliased import of a package with the given name.
func imports(file *ast.File, name string) bool {
	for _, i := range file.Imports {
		path, _ := strconv.Unquote(i.Path.Value)
		if i.Name == nil && filepath.Base(path) == name {
			return true
		}
	}
	return false
}

// clockReaders are the functions of package time that read or wait for a clock.
var clockReaders = map[string]bool{
	"Now": true, "Since": true, "Until": true, "After": true, "AfterFunc": true, "Tick": true, "NewTicker": true,
	"NewTimer": true, "Sleep": true,
}

func TestLockTableReadsNoClock(t *testing.T) {
	t.Parallel()
	for _, dir := range []string{"../../internal/locktable", "../../internal/command"} {
		set, files := parseTree(t, dir)
		durations := 0
		selectors(files, func(s *ast.SelectorExpr, pkg string) {
			if pkg == "time" && clockReaders[s.Sel.Name] {
				t.Errorf("%s: time.%s", set.Position(s.Pos()), s.Sel.Name)
			}
			if pkg == "time" {
				durations++
			}
		})
		if dir == "../../internal/locktable" && durations == 0 {
			t.Error("the lock table uses no time at all; the test is reading the wrong files")
		}
	}
}

// wallClockUses are the methods of time.Time that expose the wall clock or strip the monotonic
// reading.
var wallClockUses = map[string]bool{
	"Unix": true, "UnixMilli": true, "UnixMicro": true, "UnixNano": true, "Date": true, "Clock": true, "UTC": true, "Local": true, "In": true, "Hour": true, "Weekday": true, "YearDay": true,
	"Round": true, "MarshalBinary": true, "MarshalJSON": true, "MarshalText": true, "AddDate": true,
}

// nowAllowed lists the files that may keep the result of time.Now, and what for. Elsewhere, the
// result may only be passed to time.Since in the same function.
var nowAllowed = map[string]string{
	"cluster/clock.go":               "the start of the leader's term",
	"cluster/cluster.go":             "the origin for durations",
	"cluster/rpc.go":                 "request deadlines",
	"fsm/backup.go":                  "a backup's creation time, for display",
	"fsm/fsm.go":                     "the origin for the age of the last applied entry",
	"membership/bootstrap.go":        "log rate limiting",
	"membership/bootstrap_guard.go":  "how long a call from another cluster is reported",
	"membership/degraded.go":         "how long a disk counts as slow",
	"membership/failure_detector.go": "leader and election timeouts",
	"membership/level_start.go":      "log rate limiting",
	"membership/monitor.go":          "how long members have been missing",
	"membership/progress.go":         "how long a leader's last messages are disregarded",
	"membership/transfer.go":         "backoff after a failed leadership transfer",
	"outage.go":                      "how long the node has been unready",
	"raftutil/backoff.go":            "retry backoff",
	"raftutil/distance.go":           "the age of a distance sample",
	"raftutil/election.go":           "how long the node has had no leader",
	"raftutil/heartbeat.go":          "when the leader was last heard from",
	"raftutil/ignore.go":             "how long a leader is ignored",
	"raftutil/logger.go":             "log rate limiting",
	"raftutil/pipeline.go":           "RPC deadlines",
	"raftutil/shrunk_log.go":         "how long a shrunk log is reported",
	"raftutil/single_node.go":        "an entry's append time, for Raft's metrics",
	"raftutil/transport.go":          "RPC deadlines",
	"raftutil/window.go":             "how long a message has been in flight",
	"replication/forward.go":         "the latency of a forwarded batch",
	"replication/leader.go":          "commit latency, and how long the leader has been stalled",
	"replication/leader_overlap.go":  "commit latency",
	"replication/queue.go":           "retry deadlines",
	"replication/replicator.go":      "the source of the cluster's wall clock, and the origin for staleness",
	"replication/request.go":         "retry deadlines",
	"replication/snapshot.go":        "the interval between snapshots on a full disk",
	"replication/staleness.go":       "the age of the local state",
	"waiter/acquire.go":              "how long a request has waited",
	"waiter/manager.go":              "the keepalive interval",
	"waiter/abandon.go":              "grace periods of disconnected waiters",
}

// wallClockAllowed lists the files that may use the wall clock: the cluster's wall clock, on which
// no lease depends, the restore of a backup, and the append time in Raft's metrics.
var wallClockAllowed = map[string]bool{
	"replication/wall_clock.go":    true,
	"replication/clock_samples.go": true,
	"fsm/image.go":                 true,
	"fsm/unrecorded.go":            true,
	"raftutil/encoding.go":         true,
}

func TestNodeUsesMonotonicTimeOnly(t *testing.T) {
	t.Parallel()
	const root = "../../internal/node/"
	set, files := parseTree(t, root)
	deadlines := 0
	selectors(files, func(s *ast.SelectorExpr, pkg string) {
		at := set.Position(s.Pos())
		file := strings.TrimPrefix(at.Filename, root)
		switch {
		case pkg == "time" && (s.Sel.Name == "Unix" || s.Sel.Name == "Date" || s.Sel.Name == "Parse") && !wallClockAllowed[file]:
			t.Errorf("%s: time.%s creates a time without a monotonic reading", at, s.Sel.Name)
		case pkg == "" && wallClockUses[s.Sel.Name] && !wallClockAllowed[file]:
			t.Errorf("%s: %s exposes the wall clock", at, s.Sel.Name)
		case pkg == "time" && s.Sel.Name == "Now":
			deadlines++
			if nowAllowed[file] == "" && !onlySince(files, s) {
				t.Errorf("%s: time.Now is not passed only to time.Since; if it starts a duration or a deadline, add the file to nowAllowed", at)
			}
		}
	})
	if deadlines == 0 {
		t.Error("found no call to time.Now; the test is reading the wrong files")
	}
}

// onlySince reports whether a time.Now result is assigned to a variable that is only passed to
// time.Since.
func onlySince(files []*ast.File, now *ast.SelectorExpr) bool {
	for _, file := range files {
		if now.Pos() < file.Pos() || now.Pos() > file.End() {
			continue
		}
		for _, d := range file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Pos() <= now.Pos() && now.Pos() <= f.End() {
				return sinceOf(f, now)
			}
		}
	}
	return false
}

func sinceOf(f *ast.FuncDecl, now *ast.SelectorExpr) bool {
	name := ""
	uses, since := 0, 0
	var visit func(n ast.Node) bool
	visit = func(n ast.Node) bool {
		switch x := n.(type) {
		case *ast.SelectorExpr:
			ast.Inspect(x.X, visit) // skip the field or method name
			return false
		case *ast.AssignStmt:
			if call, ok := x.Rhs[0].(*ast.CallExpr); ok && call.Fun == ast.Expr(now) {
				if id, ok := x.Lhs[0].(*ast.Ident); ok {
					name = id.Name
				}
			}
		case *ast.CallExpr:
			if s, ok := x.Fun.(*ast.SelectorExpr); ok && s.Sel.Name == "Since" && len(x.Args) == 1 {
				if id, ok := x.Args[0].(*ast.Ident); ok && id.Name == name {
					since++
				}
			}
		case *ast.Ident:
			if x.Name == name && name != "" {
				uses++
			}
		}
		return true
	}
	ast.Inspect(f, visit)
	// Every use except the assignment must be an argument of time.Since.
	return since > 0 && uses <= since+1
}
