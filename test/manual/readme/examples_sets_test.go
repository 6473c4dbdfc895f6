//go:build clients

package readme

import (
	"strings"
	"testing"
)

func TestExampleTransfer(t *testing.T) {
	t.Parallel()
	lines := example(t, "transfer.sh", "curl")
	text := strings.Join(lines, "\n")
	rejected := countLines(lines, "the request would cause a deadlock; bob-to-alice waits for accounts/alice, held by alice-to-bob; alice-to-bob waits for accounts/bob, held by bob-to-alice")
	if len(lines) != 6 || rejected != 1 || countLines(lines, "alice-to-bob has both") != 1 || countLines(lines, "is done") != 2 {
		t.Errorf("unexpected output:\n%s", text)
	}
}
