package v1_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// cluster is a fake Backend with three members. It records membership changes, and allows only
// stale reads.
type cluster struct {
	server.Backend
	err   error
	asked []string
}

func (*cluster) Members(context.Context) []node.MemberStatus {
	return []node.MemberStatus{
		{Name: "n1", Address: "host1:7334", Voter: true, Self: true, Reachable: true, AppliedIndex: 7, LastContact: 4500 * time.Microsecond, Problem: "behind", Version: "1.2.3", Knows: 2},
		{Name: "n2", Address: "host2:7334", RecordedAddress: "host9:7334", Voter: true, Leader: true, Reachable: true, AppliedIndex: 9, DiskFull: true, Version: "1.2.4", Knows: 3},
		{Name: "n3", Address: "host3:7334"},
	}
}

func (c *cluster) ask(what string) error {
	c.asked = append(c.asked, what)
	return c.err
}

func (c *cluster) Add(name, addr string) error { return c.ask("add " + name + " at " + addr) }
func (c *cluster) Remove(name string) error    { return c.ask("remove " + name) }
func (c *cluster) Promote(name string) error   { return c.ask("promote " + name) }
func (c *cluster) Transfer(name string) error  { return c.ask("transfer " + name) }

func (*cluster) Read(context.Context, func(*locktable.Table, locktable.Time)) error {
	return node.ErrUnavailable
}

func (c *cluster) ReadStale(f func(*locktable.Table, uint64, time.Duration)) {
	c.Backend.ReadStale(func(t *locktable.Table, index uint64, _ time.Duration) { f(t, index, 1500*time.Millisecond+1) })
}

func TestStalledMemberIsAFinding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.UseBackend(&cluster{Backend: srv.Backend})
		if got := findingIDs(srv); !strings.Contains(got, "node_stalled:n1") {
			t.Errorf("got %q", got)
		}
	})
}

func TestShowCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.UseBackend(&cluster{Backend: srv.Backend})
		a := srv.Want(200, "*", "GET", "/v1/cluster", "")
		for _, want := range []string{
			`"name":"n1","leader":"n2","volatile":true,`,
			fmt.Sprintf(`,"level":%d,"members":`, command.Version),
			`{"name":"n1","address":"host1:7334","voter":true,"leader":false,"reachable":true,"applied_index":7,"last_contact":0.004,"disk_full":false,"problem":"behind","version":"1.2.3","knows_level":2}`,
			`{"name":"n2","address":"host2:7334","recorded_address":"host9:7334","voter":true,"leader":true,"reachable":true,"applied_index":9,"last_contact":0,"disk_full":true,"version":"1.2.4","knows_level":3}`,
			`{"name":"n3","address":"host3:7334","voter":false,"leader":false,"reachable":false}`,
		} {
			if !strings.Contains(a.Body, want) {
				t.Errorf("%s is not in %s", want, a.Body)
			}
		}
		srv.Want(200, "", "HEAD", "/v1/cluster", "")
		id := srv.Want(200, "*", "GET", "/v1/cluster/id", "").Body
		if want, ok := strings.CutSuffix(strings.TrimSpace(id), `,"leader":true}`); !ok || len(want) < 20 || !strings.HasPrefix(a.Body, want) {
			t.Errorf("the id is %s, of the cluster %s", id, a.Body)
		}
	})
}

// The hash is returned only on request, and changes with the state.
func TestStateHash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		hash := func() (string, uint64) {
			t.Helper()
			var got struct {
				State struct {
					Index  uint64 `json:"applied_index"`
					SHA256 string
				} `json:"state_hash"`
			}
			if err := json.Unmarshal([]byte(srv.Want(200, "*", "GET", "/v1/cluster?state_hash=true", "").Body), &got); err != nil {
				t.Fatal(err)
			}
			return got.State.SHA256, got.State.Index
		}
		before, at := hash()
		want := ""
		srv.Backend.ReadStale(func(t *locktable.Table, _ uint64, _ time.Duration) { want = fmt.Sprintf("%x", t.Hash()) })
		if before != want {
			t.Errorf("the hash is %s, want %s", before, want)
		}
		srv.Acquire("a")
		if after, index := hash(); after == before || index <= at {
			t.Errorf("the hash at %d is that at %d", index, at)
		}
		for _, path := range []string{"/v1/cluster", "/v1/cluster?state_hash=false"} {
			if a := srv.Want(200, "*", "GET", path, ""); strings.Contains(a.Body, "sha256") {
				t.Errorf("the response of %s contains a hash", path)
			}
		}
		srv.Problem(400, apierr.CodeInvalidField, "GET", "/v1/cluster?state_hash=yes", "")
		srv.Problem(400, apierr.CodeInvalidField, "GET", "/v1/cluster?state_hash=true&state_hash=true", "")
	})
}

func TestSingleServerIsAClusterOfOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		var got struct {
			ID, Name, Leader string
			Members          []struct{ Name string }
		}
		a := srv.Want(200, "*", "GET", "/v1/cluster", "")
		if err := json.Unmarshal([]byte(a.Body), &got); err != nil {
			t.Fatal(err)
		}
		if len(got.Members) != 1 || got.Name == "" || got.Leader != got.Name || got.Members[0].Name != got.Name {
			t.Errorf("unexpected result: %s", a.Body)
		}
		srv.Problem(409, apierr.CodeRefused, "DELETE", "/v1/cluster/members/"+got.Name, "")
		srv.Problem(409, apierr.CodeRefused, "DELETE", "/v1/cluster/members/stranger", "")
		srv.Problem(409, apierr.CodeRefused, "POST", "/v1/cluster/transfer", "")
		srv.Acquire("a") // the node is still the leader
	})
}

func TestChangeCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		c := &cluster{Backend: srv.Backend}
		srv.UseBackend(c)
		srv.Want(200, `{"removed":true}`, "DELETE", "/v1/cluster/members/n3", "")
		srv.Want(200, `{"promoted":true}`, "POST", "/v1/cluster/members", `{"promote":"n3"}`)
		srv.Want(200, `{"added":true}`, "POST", "/v1/cluster/members", `{"add":"n4","address":"host4:7334"}`)
		srv.Want(200, `{"transferred":true}`, "POST", "/v1/cluster/transfer", "")
		srv.Want(200, `{"transferred":true}`, "POST", "/v1/cluster/transfer", `{"to":"n2"}`)
		if got := strings.Join(c.asked, ", "); got != "remove n3, promote n3, add n4 at host4:7334, transfer , transfer n2" {
			t.Errorf("the backend got %s", got)
		}
		c.asked = nil
		srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/cluster/members", "")
		srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/cluster/members", `{"promote":"a/b"}`)
		for _, body := range []string{
			`{"add":"n4"}`, `{"address":"host4:7334"}`, `{"add":"n4","address":"host4:7334","promote":"n4"}`, `{"add":"a/b","address":"host4:7334"}`,
			`{"promote":"n4","address":"host4:7334"}`,
		} {
			srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/cluster/members", body)
		}
		// Addresses that cannot be a peer's are rejected before they reach the backend.
		for _, addr := range []string{
			"host4", "host4:", ":7334", "host4:0", "host4:65536", "host4:http", "http://host4:7334", "host4:7334/path", "user@host4:7334",
			"0.0.0.0:7334", "[::]:7334", "169.254.0.1:80", "[fe80::1]:7334", "[fe80::1%eth0]:7334", "[::ffff:169.254.0.1]:80",
			"224.0.0.1:7334", "[ff02::1]:7334", "[::ffff:0.0.0.0]:7334",
		} {
			srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/cluster/members", `{"add":"n4","address":"`+addr+`"}`)
		}
		srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/cluster/transfer", `{"to":3}`)
		srv.Problem(400, apierr.CodeInvalidField, "DELETE", "/v1/cluster/members/"+strings.Repeat("n", 65), "")
		if c.asked != nil {
			t.Errorf("the backend got %v", c.asked)
		}
	})
}

func TestClusterChangeErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		c := &cluster{Backend: srv.Backend}
		srv.UseBackend(c)
		for _, tt := range []struct {
			err    error
			status int
			code   apierr.Code
			detail string
		}{
			{fmt.Errorf("%w: %w", node.ErrUnavailable, &node.RefusedError{Sentence: "there is no node n9 in this cluster"}), 409, apierr.CodeRefused, "There is no node n9 in this cluster."},
			{errors.New("the last voter of a cluster can't be removed"), 409, apierr.CodeRefused, "The last voter of a cluster can't be removed."},
			{node.ErrUnavailable, 503, apierr.CodeUnavailable, "Nothing was changed"},
			{node.ErrUnknown, 503, apierr.CodeUnknown, "Check the cluster status"},
		} {
			c.err = tt.err
			p := srv.Problem(tt.status, tt.code, "DELETE", "/v1/cluster/members/n9", "")
			if detail, _ := p["detail"].(string); !strings.Contains(detail, tt.detail) {
				t.Errorf("%v: got %q", tt.err, detail)
			}
		}
	})
}

// The error names the node that must be upgraded, if it is known.
func TestNotYetSupported(t *testing.T) {
	for _, tt := range []struct {
		err  error
		want string
	}{
		{&node.NotYetError{Behind: []string{"node n2 runs an older version"}}, "to be upgraded: node n2 runs an older version."},
		{fmt.Errorf("%w (at the leader)", node.ErrNotYetSupported), "to see their versions."},
	} {
		e := apierr.From(service.BackendError(t.Context(), tt.err))
		if e.Code != apierr.CodeNotYetSupported || servertest.StatusOf(e.Code) != 501 || !strings.HasSuffix(e.Detail, tt.want) {
			t.Errorf("%v: got %s (%d): %s", tt.err, e.Code, servertest.StatusOf(e.Code), e.Detail)
		}
	}
}

// A partitioned node still serves stale reads, and reports their age.
func TestStaleReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.Acquire("a")
		srv.UseBackend(&cluster{Backend: srv.Backend})
		srv.Problem(503, apierr.CodeUnavailable, "GET", "/v1/locks/a", "")
		srv.Problem(503, apierr.CodeUnavailable, "GET", "/v1/locks", "")
		srv.Problem(503, apierr.CodeUnavailable, "GET", "/v1/locks/a?consistency=linearizable", "")
		for path, want := range map[string]string{"/v1/locks/a?consistency=stale": `{"name":"a","held":true,`, "/v1/locks?consistency=stale": `{"locks":[{"name":"a","held":true,`, "/v1/locks?prefix=b&consistency=stale": `{"locks":[]`} {
			a := srv.Want(200, "*", "GET", path, "")
			var got struct {
				Consistency string
				Index       uint64 `json:"applied_index"`
				Age         float64
			}
			if err := json.Unmarshal([]byte(a.Body), &got); err != nil {
				t.Fatal(err)
			}
			if !strings.HasPrefix(a.Body, want) || got.Consistency != "stale" || got.Index == 0 || got.Age != 1.501 {
				t.Errorf("%s: %s", path, a.Body)
			}
		}
		srv.Problem(400, apierr.CodeInvalidName, "GET", "/v1/locks/..?consistency=stale", "")
		for _, q := range []string{"consistency=", "consistency=STALE", "consistency=stale&consistency=stale"} {
			srv.Problem(400, apierr.CodeInvalidField, "GET", "/v1/locks/a?"+q, "")
			srv.Problem(400, apierr.CodeInvalidField, "GET", "/v1/locks?"+q, "")
		}
	})
}

// early is a Backend whose node has not joined its cluster yet.
type early struct{ server.Backend }

func (early) Members(context.Context) []node.MemberStatus { return nil }

func (early) ReadStale(func(*locktable.Table, uint64, time.Duration)) {}

func (early) Read(context.Context, func(t *locktable.Table, now locktable.Time)) error {
	return node.ErrUnavailable
}

// Such a node returns 503, not an empty cluster or an empty lock table.
func TestNodeThatHasNotJoined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.UseBackend(early{srv.Backend})
		for _, path := range []string{"/v1/cluster", "/v1/locks?consistency=stale", "/v1/locks/a?consistency=stale", "/v1/locks/a"} {
			srv.Problem(503, apierr.CodeUnavailable, "GET", path, "")
		}
		srv.Want(200, "ok", "GET", "/healthz", "")
	})
}
