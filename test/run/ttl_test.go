//go:build linux

package run

import (
	"fmt"
	"testing"
)

// The command could put the TTL back at any time, so its deadline must stay within the TTL of run.
func TestDeadlineIgnoresARaisedTTL(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	const script = `
deadline() { read -r _ at < /proc/self/fd/$DOUBLEDUTCH_EXPIRES_FD; echo $(( 10#${at%.*} )); }
"$PROGRAM" renew a - --ttl 1h < "$DOUBLEDUTCH_KEY_FILE" >&2 || exit
first=$(deadline)
while (( $(deadline) < first + 2 )); do sleep 0.1; done # until run has renewed the lease
renewed=$(deadline)
read -r now _ < /proc/uptime
echo $(( renewed - ${now%.*} ))`

	p := runScript(t, address, "--ttl=30s a", script, "PROGRAM="+program)

	code := p.code()
	var secondsLeft int
	if _, err := fmt.Sscan(p.out.String(), &secondsLeft); code != 0 || err != nil || secondsLeft > 30 {
		t.Errorf("got the exit code %d and %q seconds left, want 0 and at most 30", code, p.out)
	}
}
