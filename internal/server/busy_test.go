package server_test

import (
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// stuckProbe waits until the channel is closed.
type stuckProbe chan struct{}

func (p stuckProbe) Wait() { <-p }
func (stuckProbe) Close()  {}

func TestBusyServerMarksAndCountsItsResponses(t *testing.T) {
	for name, h2 := range map[string]bool{"HTTP1": false, "HTTP2": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				srv, _, _ := servertest.StartTLS(t)
				srv.UseTLS(h2)
				acquire := func(target string, status int, want string) {
					t.Helper()
					resp := srv.Want(status, "*", "POST", "/v1/locks/"+target, "")
					if got := resp.Header.Get("Server-Busy"); got != want {
						t.Errorf("%s: Server-Busy is %q, want %q", target, got, want)
					}
				}
				acquire("held", 200, "")

				probe := make(stuckProbe)
				srv.Server.UseCPUProbe(probe)
				acquire("held?wait=1", 409, "cpu") // the request has itself started the probe
				acquire("free", 200, "cpu")

				close(probe)
				time.Sleep(time.Second)
				acquire("later", 200, "")

				if got := srv.Metric("busy_responses_total"); got != 2 {
					t.Errorf("counted %v busy responses, want 2", got)
				}
			})
		})
	}
}

func TestShutdownClosesTheCPUProbes(t *testing.T) {
	if _, err := os.Stat("/proc/self/fd"); err != nil {
		t.Skip("SKIP: cannot list file descriptors: ", err)
	}
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection would close a leaked file

	before := openPipes(nil)
	srv := servertest.Start(t)
	if got := openPipes(before); len(got) != 4 {
		t.Errorf("the server has opened %v, want both ends of two pipes", got)
	}

	srv.Acquire("a")
	if err := srv.Server.Shutdown(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := openPipes(before); len(got) != 0 {
		t.Errorf("the server has left %v open", got)
	}
}

// openPipes lists this process's ends of all pipes but the given ones.
func openPipes(except []string) (pipes []string) {
	descriptors, _ := filepath.Glob("/proc/self/fd/*")
	for _, descriptor := range descriptors {
		target, _ := os.Readlink(descriptor)
		if strings.HasPrefix(target, "pipe:") && !slices.Contains(except, target) {
			pipes = append(pipes, target)
		}
	}
	return pipes
}
