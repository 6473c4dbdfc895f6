//go:build clients

package readme

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/document"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// dialects describes how to call and run each example client.
var dialects = map[string]struct {
	file         string
	get, release string // format strings, taking (name) and (name, server, key)
	run          func(h *document.Runner, code []string) (string, error)
}{
	"python": {
		file: "independent_servers.py",
		get:  `got = get_lock("%s"); print(*(got or ["false"]))`, release: `print(str(release_lock("%s", "%s", "%s")).lower())`,
		run: func(h *document.Runner, code []string) (string, error) {
			if h.Python == "" {
				return "", fmt.Errorf("%w: there is no python3 with the module requests", document.ErrSkip)
			}
			return h.Execute(code, h.Python, "-")
		},
	},
	"sh": {
		file: "independent_servers.sh",
		get:  `get_lock "%s"`, release: `release_lock "%s" "%s" "%s" | sed s/released/true/`,
		run: func(h *document.Runner, code []string) (string, error) { return h.Execute(code, "sh") },
	},
}

// TestIndependentServers checks the behaviour that docs/reference/text-api.md describes for
// independent servers, including the lack of mutual exclusion.
func TestIndependentServers(t *testing.T) {
	t.Parallel()
	for language, d := range dialects {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			stop, h := make([]func(), 3), (*document.Runner)(nil)
			var at [3]string
			for i := range at {
				h, stop[i] = document.StartStoppable(t, program)
				at[i] = "http://" + h.Address
			}
			client, err := os.ReadFile("../../../examples/" + d.file)
			if err != nil {
				t.Fatal(err)
			}
			// do appends a line to the example client and runs it with the servers in the given
			// order.
			do := func(line string, order ...int) string {
				t.Helper()
				code := string(client)
				for i, server := range order {
					code = strings.ReplaceAll(code, fmt.Sprintf("http://127.0.0.1:733%d", i+1), at[server])
				}
				out, err := d.run(h, append(strings.Split(code, "\n"), line))
				if errors.Is(err, document.ErrSkip) {
					prereq.Missing(t, err)
				}
				if err != nil {
					t.Fatal(err)
				}
				return strings.TrimSpace(out)
			}
			get := func(order ...int) (server, key string) {
				t.Helper()
				server, key, _ = strings.Cut(do(fmt.Sprintf(d.get, "job"), order...), " ")
				return server, key
			}

			first, key := get(0, 1, 2)
			if first != at[0] || len(key) != 32 {
				t.Fatalf("the first client got %q %q", first, key)
			}
			if server, _ := get(0, 1, 2); server != "false" {
				t.Errorf("a second client with the same server list got the lock at %s", server)
			}
			// There is no mutual exclusion: a client that tries another server first also gets the
			// lock.
			if server, key := get(2, 0, 1); server != at[2] || len(key) != 32 {
				t.Errorf("a client with a different server order got %q %q", server, key)
			}
			stop[0]()
			second, other := get(0, 1, 2)
			if second != at[1] || len(other) != 32 {
				t.Errorf("after the first server stopped, the second client got %q %q", second, other)
			}
			if got := do(fmt.Sprintf(d.release, "job", first, key), 0, 1, 2); got != "false" {
				t.Errorf("release on a stopped server: got %q, want false", got)
			}
			if got := do(fmt.Sprintf(d.release, "job", second, other), 0, 1, 2); got != "true" {
				t.Errorf("release on the second server: got %q, want true", got)
			}
			stop[1]()
			if server, _ := get(0, 1, 2); server != "false" {
				t.Errorf("acquired the lock on %s, although it is held on the third server", server)
			}
		})
	}
}
