package cli_test

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

func TestListingsNeverShortenANameOnATerminal(t *testing.T) {
	t.Parallel()
	name, owner := strings.Repeat("billing/", 12)+"eu-1", "deploy@worker-7f9c4d5b8-x2k4p"
	item := fmt.Sprintf(`[{"name":%q,"owner":%[2]q,"holders":[{"owner":%[2]q}]}]`, name, owner)
	url, _ := fakeServer(t, respondWith(200, jsonType, `{"name":"db","held":true,"holders":`+item+`,"locks":`+item+`,"tasks":`+item+`,"limits":`+item+`}`))
	for line, names := range map[string][]string{"ls": {name, owner}, "task ls": {name, owner}, "limit ls": {name}, "show db": {owner}} {
		master, tty, err := harness.Terminal()
		if err != nil {
			t.Skipf("there are no pseudo terminals here: %v", err)
		}
		cmd := doubledutch(t, append(strings.Fields(line), "--server", url)...).command(t.Context())
		cmd.Stdout, cmd.Stderr = tty, tty
		err = cmd.Run()
		_ = tty.Close()
		screen, _ := io.ReadAll(master) // ends with an error, because the process has exited
		_ = master.Close()
		for _, want := range names {
			if err != nil || !strings.Contains(string(screen), want) {
				t.Errorf("%s (%v) shows %q, want %q", line, err, screen, want)
			}
		}
	}
}
