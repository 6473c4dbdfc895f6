package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// TestWallClockJumps moves a running server's wall clock forward and back, by a day and by a
// second. No lease may expire early or late.
func TestWallClockJumps(t *testing.T) {
	t.Parallel()
	offset := filepath.Join(t.TempDir(), "offset")
	replace(t, offset, []byte("0"))
	env := []string{clockOffsetEnv + "=" + offset}
	probe := exec.Command(os.Args[0], "true")
	probe.Env = append(os.Environ(), env...)
	probe.Args[1] = lookUp(t, "true")
	if out, err := probe.CombinedOutput(); err != nil {
		t.Skipf("SKIP: processes cannot be traced here: %v: %s", err, out)
	}

	// Preallocating the WAL needs so many system calls that tracing them is too slow under load.
	untraced := start(t, options{})
	untraced.stop()
	s := start(t, options{dir: untraced.dir, wrap: []string{os.Args[0]}, env: env})

	const ttl, jumps = 4 * time.Second, 4
	started := time.Now()
	long := s.acquire(canaryName+"Long", request{TTL: 600})
	session := newKey()
	if r := s.post("/v1/sessions", map[string]any{"id": session, "ttl": 600}); !r.ok() {
		t.Fatal(r)
	}
	for i, by := range []time.Duration{24 * time.Hour, -24 * time.Hour, time.Second, -time.Second} {
		name := fmt.Sprintf("%sShort%d", canaryName, i)
		hold := s.tryAcquire(context.Background(), name, request{TTL: ttl.Seconds() / jumps})
		p := s.startWaiter(name, request{TTL: 600, Wait: 60})
		replace(t, offset, fmt.Append(nil, int64(by.Seconds())))
		harness.Eventually(t, fmt.Sprintf("the server's clock is off by %v", by), func() bool {
			_ = s.get("/healthz") // produces a log line
			off := time.Until(s.loggedTime()) - by
			return off.Abs() < 500*time.Millisecond
		})
		next := p.result(t, soon)
		if d := next.received.Sub(hold.sent); !next.ok() || d < ttl/jumps {
			t.Errorf("after a jump by %v, granted %v after the start of a %v lease: %v", by, d, ttl/jumps, next)
		}
		view := s.show(canaryName + "Long")
		if !view.Held || view.Holders[0].Token != long.Token {
			t.Fatalf("after a jump by %v: %+v", by, view)
		}
		if left := view.Holders[0].ExpiresIn; left > 600 || left < 600-time.Since(started).Seconds()-1 {
			t.Errorf("after a jump by %v, the 600 s lease expires in %v s", by, left)
		}
		if r := s.get("/v1/sessions/" + session); !r.ok() {
			t.Errorf("after a jump by %v, the session is gone: %d", by, r.status)
		}
	}
	s.release(canaryName+"Long", long.Key)
}

func lookUp(t *testing.T, program string) string {
	t.Helper()
	path, err := exec.LookPath(program)
	if err != nil {
		t.Skip("SKIP: " + err.Error())
	}
	return path
}
