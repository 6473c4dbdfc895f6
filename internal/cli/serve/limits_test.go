package serve

import (
	"strings"
	"testing"
)

// The lock table sees the server limits only once the node has opened, which --check never does.
func TestServerLimitsAreCheckedBeforeTheStart(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ flag, accepted, rejected, want string }{
		{"--max-ttl", "1ms", "999us", "--max-ttl must be between 1ms and "},
		{"--max-ttl", "36600d", "36601d", "--max-ttl must be between 1ms and "},
		{"--max-locks", "1073741824", "1073741825", "--max-locks must be between 1 and 1073741824"},
		{"--max-leases", "1073741824", "1073741825", "--max-leases must be between 1 and 1073741824"},
		{"--max-waiters", "1", "0", "--max-waiters must be greater than 0"},
		{"--max-sessions", "1073741824", "1073741825", "--max-sessions must be between 1 and 1073741824"},
		{"--max-waiters-per-lock", "65536", "65537", "--max-waiters-per-lock must be between 1 and 65536"},
	} {
		if _, err := parse(t, "serve", "--check", c.flag, c.accepted); err != nil {
			t.Errorf("%s %s: %v", c.flag, c.accepted, err)
		}
		if _, err := parse(t, "serve", "--check", c.flag, c.rejected); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s %s: got %v, want %q", c.flag, c.rejected, err, c.want)
		}
	}
}
