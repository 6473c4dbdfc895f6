package server

import (
	"bufio"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/audit"
	"github.com/doubledutch-lock/doubledutch/internal/auth"
	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/frontend/redis"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// Secrets of two teams.
const (
	opsSecret = "canary-token-of-ops"
	webSecret = "canary-token-of-web"
)

// audited is a door with an audit log, an API key, and the tokens ops, which may do nearly all, and web, which has its own names only.
type audited struct {
	*door
	path string
}

func openAudited(t *testing.T, change ...func(*Config)) *audited {
	t.Helper()
	a := &audited{path: filepath.Join(t.TempDir(), "audit")}
	a.door = openDoor(t, append([]func(*Config){func(c *Config) {
		c.APIKey, c.AuditLog = plantedAPIKey, a.path
		c.Ports = []Port{{Name: "redis", Listen: "127.0.0.1:0", Serve: redis.New().Serve}}
	}}, change...)...)
	a.token("ops", opsSecret, "lock:*", "break:*")
	a.token("web", webSecret, "lock:web/*", "break:web/*")
	return a
}

func access(name, secret string, rights ...string) *command.AccessToken {
	k := auth.HashKey(secret)
	return &command.AccessToken{Name: name, Rights: rights, Sha256: k.SHA256[:], Sha1Twice: k.SHA1Twice[:]}
}

func (a *audited) token(name, secret string, rights ...string) {
	a.t.Helper()
	c := command.FromPutAccessToken(&command.PutAccessToken{AccessToken: access(name, secret, rights...)})
	if out, err := a.backend.Backend.Propose(a.t.Context(), c); err != nil || out.Code != locktable.Done {
		a.t.Fatal(out, err)
	}
}

// lines returns what was written so far. No secret may be in it.
func (a *audited) lines() (lines []audit.Line) {
	a.t.Helper()
	text, err := os.ReadFile(a.path)
	if err != nil {
		a.t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		var l audit.Line
		if err := json.Unmarshal([]byte(line), &l); err != nil {
			a.t.Errorf("%v in %q", err, line)
		}
		if at, err := time.Parse(time.RFC3339, l.Time); err != nil || time.Since(at) > patience || !strings.HasSuffix(l.Time, "Z") {
			a.t.Errorf("the time is %q", l.Time)
		}
		lines = append(lines, l)
	}
	for _, secret := range []string{plantedAPIKey, opsSecret, webSecret, "canary-value"} {
		k := auth.HashKey(secret)
		for _, hash := range [][]byte{k.SHA256[:], k.SHA1Twice[:]} {
			if strings.Contains(string(text), hex.EncodeToString(hash)) || strings.Contains(string(text), base64.StdEncoding.EncodeToString(hash)) {
				a.t.Errorf("the hash of %s is in the audit log", secret)
			}
		}
		if strings.Contains(string(text), secret) {
			a.t.Errorf("%s is in the audit log", secret)
		}
	}
	if found := looksSecret.FindString(string(text)); found != "" {
		a.t.Errorf("something that looks like a key is in the audit log: %s", found)
	}
	return lines
}

// wrote checks the newest line, without its time, node and port.
func (a *audited) wrote(want audit.Line) {
	a.t.Helper()
	lines := a.lines()
	if len(lines) == 0 {
		a.t.Fatalf("nothing was written, want %+v", want)
	}
	got := lines[len(lines)-1]
	host, _, err := net.SplitHostPort(got.Remote)
	if err != nil || host != "127.0.0.1" || got.Node != a.backend.Status().Name || got.Node == "" {
		a.t.Errorf("the client is %q, the node %q", got.Remote, got.Node)
	}
	got.Time, got.Remote, got.Node = "", "", ""
	if got != want {
		a.t.Errorf("the line is\n%+v, want\n%+v", got, want)
	}
}

func TestAuditOfLocks(t *testing.T) {
	a := openAudited(t)
	ops, web := bearer(opsSecret), bearer(webSecret)
	hold := func(path string, n int, headers []string) string {
		t.Helper()
		g := a.do("POST", "/v1/locks/"+path, `{"owner":"worker","key":"`+key(n)+`"}`, headers...)
		if g.status != http.StatusOK {
			t.Fatalf("%d %s", g.status, g.body)
		}
		return tokenOf(g.json(t))
	}
	up := hold("db", 1, ops)
	a.want(403, "*", "DELETE", "/v1/locks/db/holders?reason=mine&owner=wendy", "", web...)
	a.wrote(audit.Line{Action: "break", Name: "db", Who: "token web", Protocol: "http", Outcome: "refused", Code: "forbidden"})
	a.want(200, `{"broken":1}`, "DELETE", "/v1/locks/db/holders?reason=gone&owner=ann", "", ops...)
	a.wrote(audit.Line{
		Action: "break", Name: "db", Detail: "tokens up to " + up, Who: "token ops", Owner: "ann", Reason: "gone", Protocol: "http", Outcome: "done", Holds: 1,
	})

	hold("db", 2, ops)
	a.want(409, "*", "POST", "/v1/locks/db/handover", `{"key":"`+key(2)+`","to":"nobody"}`, ops...)
	a.wrote(audit.Line{Action: "hand_over", Name: "db", Detail: "to nobody", Who: "token ops", Protocol: "http", Outcome: "refused", Code: "no_successor"})
	a.want(403, "*", "POST", "/v1/locks/db/handover", `{"key":"`+key(2)+`","to":"nobody"}`, web...)
	a.wrote(audit.Line{Action: "hand_over", Name: "db", Who: "token web", Protocol: "http", Outcome: "refused", Code: "forbidden"})

	// As terraform force-unlock does it.
	up = hold("web%2Fstate", 3, web)
	basic := func(secret string) []string {
		return []string{"Authorization", "Basic " + base64.StdEncoding.EncodeToString([]byte("x:"+secret))}
	}
	a.want(200, "", "DELETE", "/terraform/web%2Fstate?force=true", "", basic(webSecret)...)
	a.wrote(audit.Line{
		Action: "break", Name: "web/state", Detail: "tokens up to " + up, Who: "token web", Owner: "terraform force-unlock", Reason: "forced open by an UNLOCK without an ID",
		Protocol: "terraform", Outcome: "done", Holds: 1,
	})

	// Whoever lacks a key altogether is a stranger, and whatever ends no hold of others is no order.
	before := len(a.lines())
	a.want(401, "*", "DELETE", "/v1/locks/db/holders?reason=x", "")
	a.want(401, "*", "DELETE", "/v1/locks/db/holders?reason=x", "", bearer("guessed")...)
	a.want(200, "*", "DELETE", "/v1/locks/db", "", append(ops, "Lock-Key", key(2))...)
	if after := len(a.lines()); after != before {
		t.Errorf("there are %d lines, want %d", after, before)
	}
}

// TestAuditOfRedis prolongs somebody else's hold of a key, and writes over its value.
var wholeSeconds = regexp.MustCompile(`^for \d+ seconds$`)

func TestAuditOfRedis(t *testing.T) {
	a := openAudited(t)
	talk := func(secret string, commands ...string) {
		t.Helper()
		c, err := net.Dial("tcp", a.server.PortAddr("redis").String())
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.Close() }()
		_ = c.SetDeadline(time.Now().Add(patience))
		answers := bufio.NewReader(c)
		for _, command := range append([]string{"AUTH " + secret}, commands...) {
			words := strings.Fields(command)
			request := fmt.Sprintf("*%d\r\n", len(words))
			for _, w := range words {
				request += fmt.Sprintf("$%d\r\n%s\r\n", len(w), w)
			}
			if _, err := io.WriteString(c, request); err != nil {
				t.Error(err)
			}
			if line, err := answers.ReadString('\n'); err != nil || line != "+OK\r\n" && line != ":1\r\n" {
				t.Errorf("%s: %q, %v", command, line, err)
			}
		}
	}
	talk(webSecret, "SET web/a canary-value-1 NX PX 60000")
	for i, step := range []struct{ command, action, reason string }{
		{"PEXPIRE web/a 90000", "renew", "the lifetime of the key was set"},
		{"PERSIST web/a", "renew", "the lifetime of the key was set"},
		{"SET web/a canary-value-2 PX 60000", "break", "the key was set to another value"},
	} {
		talk(opsSecret, "CLIENT SETNAME cron", step.command)
		lines := a.lines()
		if len(lines) != i+1 {
			t.Fatalf("%s: the lines are %+v", step.command, lines)
		}
		want := audit.Line{Action: step.action, Name: "web/a", Detail: lines[i].Detail, Who: "token ops", Owner: "cron", Reason: step.reason, Protocol: "redis", Outcome: "done"}
		if step.action == "break" {
			want.Holds = 1
		} else if !wholeSeconds.MatchString(want.Detail) {
			t.Errorf("%s: the detail is %q", step.command, want.Detail)
		}
		a.wrote(want)
	}
	talk(opsSecret, "PEXPIRE web/a 90000", "DEL web/a") // its own by now
	if lines := a.lines(); len(lines) != 3 {
		t.Errorf("the lines are %+v", lines)
	}
}

// changer is a Backend whose cluster changes as it is told.
type changer struct {
	Backend
	err error
}

func (c *changer) Add(string, string) error { return c.err }
func (c *changer) Remove(string) error      { return c.err }
func (c *changer) Promote(string) error     { return c.err }
func (c *changer) Transfer(string) error    { return c.err }

func TestAuditOfTheCluster(t *testing.T) {
	a := openAudited(t)
	cluster := &changer{Backend: a.backend}
	a.useBackend(cluster)
	for _, tt := range []struct {
		method, path, body string
		action             string // of an attempt without the right
		want               audit.Line
	}{
		{"POST", "members", `{"add":"n4","address":"127.0.0.1:7334"}`, "change_member", audit.Line{Action: "add_member", Name: "n4", Detail: "at 127.0.0.1:7334"}},
		{"POST", "members", `{"promote":"n4"}`, "change_member", audit.Line{Action: "promote_member", Name: "n4"}},
		{"DELETE", "members/n4", "", "remove_member", audit.Line{Action: "remove_member", Name: "n4"}},
		{"POST", "transfer", `{"to":"n4"}`, "transfer_leadership", audit.Line{Action: "transfer_leadership", Name: "n4"}},
		{"POST", "transfer", "", "transfer_leadership", audit.Line{Action: "transfer_leadership"}},
		{"POST", "calendar", "", "set_calendar", audit.Line{Action: "set_calendar"}},
		{"GET", "backup", "", "take_backup", audit.Line{Action: "take_backup"}},
	} {
		a.want(403, "*", tt.method, "/v1/cluster/"+tt.path, tt.body, bearer(opsSecret)...)
		refused := audit.Line{Action: tt.action, Who: "token ops", Protocol: "http", Outcome: "refused", Code: "forbidden"}
		if tt.method == "DELETE" {
			refused.Name = "n4"
		}
		a.wrote(refused)
		tt.want.Who, tt.want.Protocol, tt.want.Outcome = "api key", "http", "done"
		a.want(200, "*", tt.method, "/v1/cluster/"+tt.path, tt.body, bearer(plantedAPIKey)...)
		a.wrote(tt.want)
	}
	cluster.err = fmt.Errorf("slow: %w", node.ErrUnknown)
	a.want(503, "*", "DELETE", "/v1/cluster/members/n4", "", bearer(plantedAPIKey)...)
	a.wrote(audit.Line{Action: "remove_member", Name: "n4", Who: "api key", Protocol: "http", Outcome: "unknown"})
	cluster.err = &node.RefusedError{Sentence: "no"}
	a.want(409, "*", "DELETE", "/v1/cluster/members/n4", "", bearer(plantedAPIKey)...)
	a.wrote(audit.Line{Action: "remove_member", Name: "n4", Who: "api key", Protocol: "http", Outcome: "refused", Code: "refused"})
}

// TestAuditOfTokens gives the commands to the desk, as any door does.
func TestAuditOfTokens(t *testing.T) {
	a := openAudited(t)
	client, server := net.Pipe()
	defer client.Close()
	c := service.NewConn(server)
	defer func() { _ = c.Close() }()
	do := func(secret string, cmd *command.Command) error {
		t.Helper()
		who, err := a.server.svc.Identify(secret)
		if err != nil {
			t.Fatal(err)
		}
		c.SetCaller(who)
		_, err = a.server.svc.Do(c, cmd)
		return err
	}
	put := command.FromPutAccessToken(&command.PutAccessToken{AccessToken: access("ci", "canary-value", "lock:ci/*", "look:*")})
	remove := command.FromRemoveAccessToken(&command.RemoveAccessToken{Name: "ci"})
	if err := do(opsSecret, put); err == nil || apierr.From(err).Code != apierr.CodeForbidden {
		t.Errorf("ops made a token: %v", err)
	}
	if err := errors.Join(do(plantedAPIKey, put), do(plantedAPIKey, remove), do(plantedAPIKey, remove)); err != nil {
		t.Error(err)
	}
	var got []string
	for _, l := range a.lines() {
		got = append(got, strings.Join([]string{l.Action, l.Name, l.Detail, l.Who, l.Outcome, l.Code}, "|"))
	}
	if want := []string{
		"put_token|ci|lock:ci/*, look:*|token ops|refused|forbidden", "put_token|ci|lock:ci/*, look:*|api key|done|",
		"remove_token|ci||api key|done|", "remove_token|ci||api key|refused|not_held",
	}; !slices.Equal(got, want) {
		t.Errorf("the lines are\n%s, want\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// TestAuditOfTokenChanges: a reader sees what was done, and who may come in now that might not before.
func TestAuditOfTokenChanges(t *testing.T) {
	a := openAudited(t)
	key := bearer(plantedAPIKey)
	for _, tt := range []struct{ method, path, body, action, detail string }{
		{
			"POST", "ci", `{"rights":["lock:ci/*"],"issuer":"https://issuer.example","claims":{"repository":["acme/web"],"ref":["a","b"]},"max_locks":5}`,
			"create_token", "rights lock:ci/*; issuer https://issuer.example; claims repository=acme/web, ref=a|b; max_locks 5",
		},
		{
			"POST", "ci/change", `{"claims":{"repository":"evil/web"},"max_locks":0,"expires":"2099-01-01T00:00:00Z"}`,
			"change_token", "expires none -> 2099-01-01T00:00:00.000Z; claims repository=acme/web, ref=a|b -> repository=evil/web; max_locks 5 -> none",
		},
		{"DELETE", "ci", "", "remove_token", ""},
		{"POST", "ops/rotate", "", "rotate_token", ""},
	} {
		a.want(200, "*", tt.method, "/v1/tokens/"+tt.path, tt.body, key...)
		name, _, _ := strings.Cut(tt.path, "/")
		a.wrote(audit.Line{Action: tt.action, Name: name, Detail: tt.detail, Who: "api key", Protocol: "http", Outcome: "done"})
	}
	a.want(403, "*", "POST", "/v1/tokens/web/rotate", "", bearer(webSecret)...)
	a.wrote(audit.Line{Action: "rotate_token", Name: "web", Who: "token web", Protocol: "http", Outcome: "refused", Code: "forbidden"})
}

// TestFullAuditLog has a device that is always full in the place of the file.
func TestFullAuditLog(t *testing.T) {
	if _, err := os.Stat("/dev/full"); err != nil {
		t.Skip("there is no /dev/full")
	}
	path := filepath.Join(t.TempDir(), "audit")
	if err := os.Symlink("/dev/full", path); err != nil {
		t.Fatal(err)
	}
	d := openDoor(t, func(c *Config) { c.AuditLog = path })
	d.hold("a", 1, "")
	d.hold("b", 2, "")
	p := d.problem(503, apierr.CodeUnknown, "DELETE", "/v1/locks/a/holders?reason=gone", "")
	if detail, _ := p["detail"].(string); !strings.Contains(detail, "may have taken effect") {
		t.Errorf("the answer is %v", p)
	}
	if log := d.logs.String(); !strings.Contains(log, `level=ERROR msg="the audit log cannot be written`) {
		t.Error("the log does not tell of it")
	}
	// From now on nothing happens that nobody could be told of. Everything else goes on.
	d.problem(503, apierr.CodeUnavailable, "DELETE", "/v1/locks/b/holders?reason=gone", "")
	d.problem(503, apierr.CodeUnavailable, "GET", "/v1/cluster/backup", "")
	d.ok("POST", "/v1/locks/b/renew", `{"key":"`+key(2)+`"}`)
	d.hold("a", 3, "")

	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	if err := d.server.ReopenAuditLog(); err != nil {
		t.Fatal(err)
	}
	d.want(200, `{"broken":1}`, "DELETE", "/v1/locks/b/holders?reason=gone", "")
	text, err := os.ReadFile(path)
	if err != nil || strings.Count(string(text), `"outcome":"done"`) != 2 || !strings.Contains(string(text), `"name":"a"`) {
		t.Errorf("the file has %s, %v", text, err)
	}
}

func TestAuditLogThatCannotBeOpened(t *testing.T) {
	_, err := New(Config{Backend: &changer{}, Logger: openDoor(t).server.log, AuditLog: t.TempDir()})
	if err == nil || !strings.HasPrefix(err.Error(), "--audit-log: ") {
		t.Errorf("the server is made with a directory: %v", err)
	}
}

// TestRefusedAttemptsAreBounded: they cost nothing, so somebody could fill the disk with them.
func TestRefusedAttemptsAreBounded(t *testing.T) {
	a := openAudited(t)
	for range refusedEach + 5 {
		a.want(403, "*", "DELETE", "/v1/locks/db/holders?reason=x", "", bearer(webSecret)...)
	}
	if n := len(a.lines()); n != refusedEach {
		t.Errorf("%d lines, want %d", n, refusedEach)
	}
	a.want(200, "*", "POST", "/v1/cluster/calendar", "", bearer(plantedAPIKey)...)
	a.wrote(audit.Line{Action: "set_calendar", Who: "api key", Protocol: "http", Outcome: "done", LeftOut: 5})
}

// TestOrdersAreAudited: whoever adds a route for operators says what an attempt without the right is called.
func TestOrdersAreAudited(t *testing.T) {
	for _, rt := range routeTable() {
		order := rt.Requires == acl.Admin || rt.Requires == acl.Break && rt.Pattern != "/v1/locks/{name}/ask"
		reads := rt.Method == http.MethodGet && rt.Pattern != backupPath
		if order && !reads && rt.AuditAction == "" {
			t.Errorf("%s does not say which order it is", rt.Name())
		}
	}
}
