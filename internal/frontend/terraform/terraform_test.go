package terraform_test

import (
	"encoding/json"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// A fixture is a server with a single node.
type fixture struct {
	*servertest.Server
	t   *testing.T
	url string // the base URL of the Terraform routes
}

func start(t *testing.T, apiKey string) *fixture {
	t.Helper()
	s := servertest.Start(t, func(c *server.Config) { c.APIKey = apiKey })
	return &fixture{Server: s, t: t, url: s.URL + "/terraform/"}
}

// lock returns the current state of the named lock.
func (r *fixture) lock(name string) (l locktable.LockInfo) {
	r.t.Helper()
	if err := r.Backend.Read(r.t.Context(), func(t *locktable.Table, _ locktable.Time) { l, _ = t.Lock(name, 1) }); err != nil {
		r.t.Fatal(err)
	}
	return l
}

// send sends a request and returns the response's status and JSON fields.
func (r *fixture) send(method, path, body string) (int, map[string]any) {
	r.t.Helper()
	req, err := http.NewRequestWithContext(r.t.Context(), method, r.url+path, strings.NewReader(body))
	if err != nil {
		r.t.Fatal(err)
	}
	res, err := r.Transport.RoundTrip(req)
	if err != nil {
		r.t.Fatal(err)
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		r.t.Fatal(err)
	}
	fields := map[string]any{}
	if len(text) > 0 {
		if err := json.Unmarshal(text, &fields); err != nil {
			r.t.Errorf("%s %s: %v in %q", method, path, err, text)
		}
	}
	return res.StatusCode, fields
}

// want sends a request and checks its status.
func (r *fixture) want(status int, method, path, body string) map[string]any {
	r.t.Helper()
	got, fields := r.send(method, path, body)
	if got != status {
		r.t.Errorf("%s %s %s: %d %v, want %d", method, path, body, got, fields, status)
	}
	return fields
}

const (
	one = `{"ID":"b88bf315-d7c0-abf6-fafb-4a26626fd026","Operation":"OperationTypeApply","Info":"","Who":"jane@ci-7","Version":"1.11.4","Created":"2026-12-18T17:35:49.319858631Z","Path":""}`
	two = `{"ID":"31a113da-035e-da5f-e1b0-da38e79f90d3","Who":"joe@ci-8","Created":"2026-12-18T17:35:50Z"}`
)

var looksLikeID = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

// The public ID can force-unlock a run's lease, but does not reveal the run's own ID.
func TestPublicID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, "")
		r.want(200, "LOCK", "prod", one)
		held := r.want(409, "LOCK", "prod", two)
		public, err := json.Marshal(held) // a superset of what OpenTofu's force-unlock sends
		if err != nil {
			t.Fatal(err)
		}
		if metadata := r.lock("prod").Holders[0].Metadata; strings.Contains(metadata, "b88bf315") {
			t.Errorf("the metadata reveals the run's ID: %s", metadata)
		}
		r.want(404, "UNLOCK", "other", string(public))
		r.want(200, "UNLOCK", "prod", string(public))
		if got := r.want(409, "UNLOCK", "prod", one); !strings.Contains(got["Info"].(string), "terraform force-unlock") {
			t.Errorf("the force-unlocked run got %v, want a mention of force-unlock", got)
		}
		r.want(200, "LOCK", "prod", two)
		r.want(404, "UNLOCK", "prod", string(public)) // the ID does not match the next run
	})
}

// Two runs contend for a lock, using Terraform's default methods and then the proxy-friendly ones.
func TestLockAndUnlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, methods := range [][2]string{{"LOCK", "UNLOCK"}, {"POST", "DELETE"}} {
			r := start(t, "")
			lock, unlock := methods[0], methods[1]
			first := r.want(200, lock, "prod", one)
			if again := r.want(200, lock, "prod", one); again["token"] != first["token"] {
				t.Errorf("a retry got %v, want %v", again, first)
			}
			held := r.want(409, lock, "prod", two)
			public, _ := held["ID"].(string)
			if !looksLikeID.MatchString(public) || strings.Contains(one, public) || held["Who"] != "jane@ci-7" || held["Created"] != "2026-12-18T17:35:49.319858631Z" ||
				!strings.Contains(held["Info"].(string), ". The lease expires in ") {
				t.Errorf("the second run got %v, want the first run's public description", held)
			}
			if l := r.lock("prod"); len(l.Holders) != 1 || l.Holders[0].Owner != "jane@ci-7, terraform "+public[:8] || l.Holders[0].TTL != 366*24*time.Hour {
				t.Errorf("%+v", l)
			}
			r.want(404, unlock, "prod", two)
			r.want(200, unlock, "prod", one)
			r.want(200, unlock, "prod", one) // a retry after a lost response
			r.want(200, lock, "prod", two)
			r.want(409, lock, "prod", one)
			r.want(200, unlock, "prod", two)
		}
	})
}

func TestTTLAndWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, "")
		r.want(200, "LOCK", "prod?ttl=12h", one)
		if l := r.lock("prod"); l.Holders[0].TTL != 12*time.Hour {
			t.Errorf("%v", l.Holders[0].TTL)
		}
		r.want(409, "LOCK", "prod?wait=0.01", two)
		got := make(chan int, 1)
		go func() {
			status, _ := r.send("LOCK", "prod?wait=10m", two)
			got <- status
		}()
		r.AwaitWaiters("prod", 1)
		r.want(200, "UNLOCK", "prod", one)
		if status := <-got; status != 200 {
			t.Errorf("the waiter got status %d, want 200", status)
		}
		// A run whose lease has expired gets an error when it unlocks.
		r.want(200, "LOCK", "short?ttl=60", one)
		time.Sleep(61 * time.Second)
		r.want(404, "UNLOCK", "short", one)
	})
}

// A Terraform client cannot give a head start, and can be overtaken.
func TestWaiterHasNoHeadStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, "")
		r.want(200, "LOCK", "prod", one)
		got := make(chan int, 1)
		go func() {
			status, _ := r.send("LOCK", "prod?wait=10m&head_start=7200", two)
			got <- status
		}()
		r.AwaitWaiters("prod", 1)
		key := strings.Repeat("k", locktable.KeyLen)
		urgent := &command.Acquire{Name: "prod", Key: key, Ttl: int64(time.Hour), Wait: -1, HeadStart: int64(time.Hour)}
		if out, err := r.Backend.Propose(t.Context(), command.FromAcquire(urgent)); err != nil || out.Position != 1 {
			t.Errorf("got %+v, %v; want position 1", out, err)
		}
		if _, err := r.Backend.Propose(t.Context(), command.FromRelease(&command.Release{Key: key})); err != nil {
			t.Error(err)
		}
		r.want(200, "UNLOCK", "prod", one)
		if status := <-got; status != 200 {
			t.Errorf("the waiter got status %d, want 200", status)
		}
	})
}

// `terraform force-unlock` does not say which lease it means, so it requires ?force=true.
func TestUnlockWithoutIDRequiresForce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, "")
		r.want(200, "LOCK", "prod", one)
		r.want(409, "UNLOCK", "prod", "")
		r.want(409, "UNLOCK", "prod?force=yes", "")
		if r.lock("prod").NumHolders != 1 {
			t.Error("the lock was force-unlocked without ?force=true")
		}
		r.want(200, "UNLOCK", "prod?force=true", "")
		r.want(200, "UNLOCK", "prod?force=true", "") // the lock is already free
		r.want(200, "LOCK", "prod", two)
		if got := r.want(409, "UNLOCK", "prod", one); !strings.Contains(got["Info"].(string), "terraform force-unlock") {
			t.Errorf("the first run got %v, want a mention of force-unlock", got)
		}
	})
}

// The ID names a holder that uses another protocol, because Terraform prints only the ID.
func TestHolderFromAnotherProtocol(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, "")
		res, err := r.Client.Post(strings.Replace(r.url, "/terraform/", "/v1/locks/prod?owner=nightly", 1), "", nil)
		if err != nil || res.StatusCode != 200 {
			t.Fatal(res, err)
		}
		_ = res.Body.Close()
		held := r.want(409, "LOCK", "prod", one)
		if held["ID"] != "(held by nightly, not by Terraform)" {
			t.Errorf("%v", held)
		}
		if _, err := time.Parse(time.RFC3339, held["Created"].(string)); err != nil {
			t.Error(err)
		}
	})
}

func TestBadRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, "")
		for _, body := range []string{"", "x", "{}", `{"ID":""}`, `{"ID":7}`, `{"version":4,"serial":1}`, `[]`} {
			r.want(400, "LOCK", "prod", body)
		}
		for _, query := range []string{"ttl=0", "ttl=soon", "ttl=", "ttl=1&ttl=2", "wait=x", "ttl=400d", "tree=true"} {
			r.want(400, "LOCK", "prod?"+query, one)
		}
		r.want(400, "LOCK", "%00", one)
		r.want(400, "UNLOCK", "%00", one)
		r.want(400, "UNLOCK", "prod", "x")
		r.want(405, "GET", "prod", "") // Terraform would take 404 to mean that no state exists yet.
		long := strings.Repeat("ü", 5000)
		r.want(200, "LOCK", "long", `{"ID":"`+long+`","Who":"`+long+`","Info":"`+long+`"}`)
		r.want(200, "UNLOCK", "long", `{"ID":"`+long+`","Who":"`+long+`"}`)
		if r.lock("prod").NumHolders != 0 {
			t.Error("a rejected request acquired the lock")
		}
	})
}

func TestConflictNamesTheSubtreeLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, "")
		tree := &command.Acquire{Name: "envs/", Tree: true, Key: node.NewKey(), Ttl: int64(time.Hour), Owner: "freeze"}
		if out, err := r.Backend.Acquire(t.Context(), tree, node.Policy{}); err != nil || out.Code != locktable.Granted {
			t.Fatal(out, err)
		}
		const info = `Lock "envs/prod" is blocked by subtree lock "envs/", which freeze holds.`
		if got := r.want(409, "LOCK", "envs%2Fprod", one); got["ID"] != "(blocked by envs/)" || got["Who"] != "freeze" || got["Info"] != info {
			t.Errorf("got %v, want the subtree lock and its holder", got)
		}
	})
}
