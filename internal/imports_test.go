// Package internal_test keeps the rooms of the house apart: see ARCHITECTURE.md.
package internal_test

import (
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/doubledutch-lock/doubledutch/"

// A ban says what a package, or with "/..." all packages below it too, must not import, and why.
var bans = []struct {
	from, banned, why string
}{
	{"client/values", module, "everything reads with it, so it knows nothing else"},
	{"internal/command", module, "the form of commands is the lowest room; it knows none of the others"},
	{"internal/command", "net/http", "the log form does not depend on the door"},
	{"internal/command", "os", "encoding does no I/O"},
	{"internal/audit", module, "it writes lines to a file; others know what happened"},
	{"internal/backup", module, "the form of a backup file; it does not know what the state means"},
	{"internal/backup", "os", "whoever calls has the file"},
	{"internal/backup", "net/http", "the form of a backup file does not depend on the door"},
	{"internal/locktable/grant", module, "to be sure who holds a lock, nobody has to read anything else"},
	{"internal/locktable/deadlock", module + "internal/command", "it answers questions about holds and queues, and knows no commands"},
	{"internal/locktable/deadlock", module + "internal/locktable", "imports go down: the table asks it"},
	{"internal/locktable/...", module + "internal/node", "imports go down: node feeds the table"},
	{"internal/locktable/...", module + "internal/server", "imports go down: the table has no door"},
	{"internal/locktable/...", module + "internal/storage", "the table does no I/O"},
	{"internal/locktable/...", "github.com/hashicorp/raft", "the table does not know where its entries come from"},
	{"internal/locktable/...", "net", "the table does no I/O"},
	{"internal/locktable/...", "net/http", "the table does no I/O"},
	{"internal/locktable/...", "os", "the table does no I/O"},
	{"internal/locktable/...", "sync", "the table has no goroutines; its owner serialises"},
	{"internal/locktable/...", "context", "nothing in the table can wait"},
	{"internal/locktable/...", "math/rand", "randomness arrives in commands"},
	{"internal/locktable/...", "math/rand/v2", "randomness arrives in commands"},
	{"internal/locktable/...", "crypto/rand", "randomness arrives in commands"},
	{"internal/locktable/...", "log/slog", "the table tells events; others log"},
	{"internal/frontend/mysql", "net/http", "it has a protocol of its own"},
	{"internal/frontend/redis", "net/http", "it has a protocol of its own"},
	{"internal/tracing", module, "whoever has a request or a change gives it to the tracer"},
	{"internal/console", module, "the page uses the public interface, as every client does"},
	{"internal/console", "net/http", "it is files; the server serves them"},
	{"internal/diagnostics", module + "internal/node", "it judges what it is shown; others read the table and the log"},
	{"internal/diagnostics", "net/http", "findings are the same through every interface"},
	{"internal/auth/acl", module, "it compares texts, and knows neither tokens nor locks"},
	{"internal/auth/oidc", module + "internal/", "it says who a caller is, and does not know what for"},
	{"internal/schedule", module, "slots follow from the calendar alone"},
	{"internal/schedule", "net/http", "slots are computed, not asked for"},
	{"internal/locktable/...", module + "internal/schedule", "time zones and cron expressions are no part of the replicated state"},
	{"internal/loadgen", module, "the load generator sees a server from outside, as its users do"},
	{"internal/loadgen", "net/http", "its client costs more than the server does"},
	{"internal/storage", module + "internal/locktable", "storage keeps bytes; it does not know what they mean"},
	{"internal/storage", module + "internal/command", "storage keeps bytes; it does not know what they mean"},
	{"internal/storage", module + "internal/node", "imports go down"},
	{"internal/storage", "net/http", "storage has no door"},
	{"internal/peer", module + "internal/", "the channel between nodes carries bytes; it does not know what they mean"},
	{"internal/peer", "net/http", "nodes do not speak HTTP to each other"},
	{"internal/httpserver/fastpath", module, "it serves any handler"},
	{"internal/node/...", module + "internal/server", "imports go down: a node can be driven without HTTP"},
	{"internal/node/...", "net/http", "a node knows no HTTP"},
	{"internal/service", module + "internal/node/", "the parts of a node are private; Node is its API"},
	{"internal/server", module + "internal/node/", "the parts of a node are private; Node is its API"},
	{"internal/cli/...", module + "internal/node/", "the parts of a node are private; Node is its API"},
	{"internal/cli/...", "github.com/hashicorp/raft", "commands use the node or the HTTP API, never Raft"},
	{"internal/cli/cmdutil", module + "internal/cli/", "imports go down: every command imports it"},
	{"internal/cli/locks", module + "internal/node", "client commands use the HTTP API, like any other client"},
	{"internal/cli/locks", module + "internal/locktable", "client commands must work with servers of other versions"},
	{"internal/cli/locks", module + "internal/cli/run", "imports go down: run builds on the acquire options"},
	{"internal/cli/run", module + "internal/node", "client commands use the HTTP API, like any other client"},
	{"internal/cli/admin", module + "internal/server", "only serve starts a server"},
	{"internal/cli/bench", module + "internal/node", "it measures a server from outside"},
	{"internal/cli/serve", module + "client", "the server does not call its own API"},
	{"internal/supervise", module, "it runs commands under any lease; it does not know what a lock is"},
	{"internal/supervise", "net/http", "whoever calls renews"},
	{"internal/simulation", module + "internal/server", "the simulation's clients call nodes; sockets would stop its clock"},
	{"internal/netutil", module + "internal/", "it knows connections, and no protocol"},
	{"internal/netutil", "net/http", "it knows connections, and no protocol"},
	{"internal/apierr", "net/http", "error codes are the same in every protocol; each frontend maps them"},
	{"internal/apierr", module + "internal/service", "imports go down: the service returns these errors"},
	{"internal/apierr", module + "internal/auth", "imports go down: authentication returns these errors"},
	{"internal/apierr", module + "internal/node", "the service translates the node's errors"},
	{"internal/auth", "net/http", "each frontend extracts credentials from its own protocol"},
	{"internal/auth", module + "internal/service", "imports go down: the service asks it who the caller is"},
	{"internal/auth", module + "internal/node", "it needs only the list of access tokens, which it is given"},
	{"internal/service", "net/http", "it serves the doors of all protocols"},
	{"internal/service", module + "internal/server", "imports go down: doors come to the desk"},
	{"internal/service", module + "internal/storage", "the desk asks the node"},
	{"internal/service", "github.com/hashicorp/raft", "the desk does not know how commands are agreed on"},
	{"internal/httpserver", module + "internal/locktable", "it knows HTTP, and no locks"},
	{"internal/httpserver", module + "internal/command", "it knows HTTP, and no locks"},
	{"internal/httpserver", module + "internal/node", "it asks the desk"},
	{"internal/httpserver", module + "internal/server", "imports go down"},
	{"internal/httpserver", module + "internal/frontend/", "doors come to it"},
	{"internal/server", "github.com/hashicorp/raft", "the door does not know how commands are agreed on"},
	{"internal/server", "github.com/hashicorp/raft-wal", "the door does not know where the log is kept"},
	{"internal/server", module + "internal/storage", "the door asks the node how the disk is"},
	{"client/fence", module, "it wraps a database and asks no server"},
	{"client/fence", "github.com/", "a program that guards its table needs no other module for it"},
	{"test/external", module, "it runs tests of any language, and does not know what they test"},
	{"internal/server", "net/http/pprof", "it registers itself on the default mux (H15)"},
	{"internal/server", "expvar", "it registers itself on the default mux (H15)"},
}

func TestRoomsAreKeptApart(t *testing.T) {
	imports := listImports(t)
	for _, b := range bans {
		room, all := strings.CutSuffix(b.from, "/...")
		for pkg, imps := range imports {
			if pkg != module+room && !(all && strings.HasPrefix(pkg, module+room+"/")) {
				continue
			}
			for _, imp := range imps {
				if imp == b.banned || (strings.HasSuffix(b.banned, "/") && strings.HasPrefix(imp, b.banned)) {
					t.Errorf("%s imports %s: %s", pkg, imp, b.why)
				}
			}
		}
	}
}

// TestDoorsKnowTheDeskOnly: the author of a door reads the desk and one example, and no door can break another one.
func TestDoorsKnowTheDeskOnly(t *testing.T) {
	allowed := []string{"internal/service", "internal/apierr", "internal/auth", "internal/httpserver", "internal/command", "internal/locktable", "internal/auth/acl", "client/values"}
	// It has everything, also what only operators ask for.
	ofV1 := append([]string{"internal/node", "internal/diagnostics", "internal/schedule", "internal/auth/oidc"}, allowed...)
	doors := 0
	for pkg, imports := range listImports(t) {
		rest, ok := strings.CutPrefix(pkg, module+"internal/frontend/")
		if !ok {
			continue
		}
		doors++
		allowed := allowed
		if rest == "v1" {
			allowed = ofV1
		}
		own, _, _ := strings.Cut(rest, "/")
		for _, imp := range imports {
			room, ours := strings.CutPrefix(imp, module)
			if ours && !slices.Contains(allowed, room) && !strings.HasPrefix(room+"/", "internal/frontend/"+own+"/") {
				t.Errorf("the door %s imports %s", rest, room)
			}
		}
	}
	if doors < 2 {
		t.Errorf("only %d doors were found", doors)
	}
}

// Whoever requires the client gets nothing else.
func TestClientNeedsTheStandardLibraryOnly(t *testing.T) {
	out, err := exec.Command("go", "list", "-C", "../client", "-m", "all").CombinedOutput()
	if got := strings.TrimSpace(string(out)); err != nil || got != module+"client" {
		t.Errorf("the module of the client requires %s (%v)", got, err)
	}
}

func TestEveryRoomIsListed(t *testing.T) {
	known := map[string]bool{}
	for _, b := range bans {
		known[module+strings.TrimSuffix(b.from, "/...")] = true
	}
	for pkg := range listImports(t) {
		rest, ok := strings.CutPrefix(pkg, module+"internal/")
		if ok && !strings.Contains(rest, "/") && !known[pkg] {
			t.Errorf("no ban is written down for %s; say what it must not know", pkg)
		}
	}
}

// listImports returns the direct imports of every package of the server and the client, without those of tests.
func listImports(t *testing.T) map[string][]string {
	t.Helper()
	out, err := exec.Command("go", "list", "-json=ImportPath,Imports", "../...", module+"client/...").Output()
	if err != nil {
		t.Fatal(err)
	}
	imports := make(map[string][]string)
	for d := json.NewDecoder(strings.NewReader(string(out))); ; {
		var p struct {
			ImportPath string
			Imports    []string
		}
		if err := d.Decode(&p); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		imports[p.ImportPath] = p.Imports
	}
	if len(imports) < 5 {
		t.Fatalf("only %d packages found", len(imports))
	}
	return imports
}
