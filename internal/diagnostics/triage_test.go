package diagnostics

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

func TestEveryKindHasATitle(t *testing.T) {
	for _, kind := range slices.Concat(Kinds, TaskKinds, nodeKinds) {
		if titles[kind] == "" {
			t.Errorf("%s has no title", kind)
		}
	}
}

func TestStuckLockIsOneRow(t *testing.T) {
	s := newScene(t)
	s.hold(&command.Acquire{Name: "a", Owner: "dead"})
	s.play(strings.Repeat("next?a ", 6) + "1m")
	s.want("a", "not_renewing long_hold long_queue")
	if got := s.rows(); got != "not_renewing a" {
		t.Errorf("got %q", got)
	}
}

func TestBusyLocksAreNotInTheTable(t *testing.T) {
	s := newScene(t)
	s.work(time.Minute)
	s.play("ann+a ann+t/ " + strings.Repeat("next?a next?t/x ", 6) + "5s")
	if got := s.rows(); got != "" {
		t.Errorf("after 5 s: got %q", got)
	}
	s.pass(10 * time.Second)
	if got := s.rows(); got != "blocking_subtree t/; long_queue a" {
		t.Errorf("after 15 s: got %q", got)
	}
}

func TestExpiredLeasesAreOneRow(t *testing.T) {
	table := NewTriage(10)
	for i := range 100 {
		table.Add(Analyze(&locktable.LockInfo{Name: fmt.Sprint("job-", i)}, nil, &Incidents{Lost: 2}, now))
	}
	rows, truncated := table.Rows()
	if len(rows) != 1 || truncated != nil {
		t.Fatalf("got %d rows, truncated: %v", len(rows), truncated)
	}
	if r := &rows[0]; r.NeedsAction() || r.ID() != "lost_lease" || r.Count != 100 || len(r.Names) != maxRowNames || !strings.HasPrefix(r.Summary, "200 leases") {
		t.Errorf("got %+v", r)
	}
}

func TestTruncatedTableKeepsTheWorstErrorsOfEachKindAndAllNotices(t *testing.T) {
	table := NewTriage(2)
	for i := range 20 {
		table.Add([]Finding{{Kind: LongHold, Lock: fmt.Sprint(i), Weight: 700 + float64(i)}, {Kind: Lost, Lock: fmt.Sprint(i), Weight: 400}})
	}
	table.Add([]Finding{{Kind: TaskFailed, Lock: "job", Weight: 600}})
	rows, truncated := table.Rows()
	if len(rows) != 4 || rows[0].ID() != "long_hold:19" || rows[2].ID() != "task_failed:job" || rows[3].Count != 20 || !slices.Equal(truncated, []string{"long_hold"}) {
		t.Errorf("got %+v, truncated: %v", rows, truncated)
	}
}

func TestSingleCompletedFailoverIsNoLostLease(t *testing.T) {
	l := held("leader", time.Second, 9*time.Second, 10*time.Second, 0)
	l.Election = true
	if found := Analyze(l, history(nil), &Incidents{Lost: 1}, now); len(found) != 0 {
		t.Errorf("with a new leader: got %+v", found)
	}
	if found := Analyze(l, history(nil), &Incidents{Lost: 2}, now); len(found) != 1 || found[0].Kind != Lost || found[0].NeedsAction() {
		t.Errorf("after two expiries: got %+v, want a notice", found)
	}
	if found := Analyze(&locktable.LockInfo{Name: "leader"}, nil, &Incidents{Lost: 1}, now); len(found) != 1 {
		t.Errorf("without a new leader: got %+v", found)
	}
}

func TestClusterFindings(t *testing.T) {
	const day = 24 * time.Hour
	at := time.Unix(1_800_000_000, 0)
	expiresIn := func(d time.Duration) func(*Cluster) {
		return func(c *Cluster) {
			c.Certificates = append(c.Certificates, Certificate{Use: "peer", NotAfter: at.Add(d), Validity: 365 * day})
		}
	}
	for want, change := range map[string]func(*Cluster){
		"": func(c *Cluster) { c.ClockLead = -time.Hour }, // an idle cluster's clock lags
		"true node_unreachable n3: does not respond; one more failure loses the quorum": func(c *Cluster) { c.Members[2].Reachable = false },
		"true no_leader n1: this node cannot grant or renew locks":                      func(c *Cluster) { c.Members[0].Leader = false },
		"true disk_full n2: less than --min-free-space is left":                         func(c *Cluster) { c.Members[1].DiskFull = true },
		"true node_stalled n2: it is behind":                                            func(c *Cluster) { c.Members[1].Problem = "it is behind" },
		"false node_stalled n2: it is behind":                                           func(c *Cluster) { c.Members[1].Problem, c.Members[1].Voter = "it is behind", false },
		"true clock_ahead n1: the cluster's clock is 2d0h ahead of this node's":         func(c *Cluster) { c.ClockLead = 2 * day },
		"false certificate_expiring n1: the peer certificate expires in 20d0h":          expiresIn(20 * day),
		"true certificate_expiring n1: the peer certificate expires in 3d0h":            expiresIn(3 * day),
		"true certificate_expiring n1: the peer certificate expired 1d0h ago":           expiresIn(-day),
	} {
		// A short-lived certificate is healthy until its renewal is late.
		c := Cluster{Self: "n1", Certificates: []Certificate{{Use: "server", NotAfter: at.Add(day / 2), Validity: day}}}
		for i := range 3 {
			c.Members = append(c.Members, Member{Name: fmt.Sprint("n", i+1), Voter: true, Leader: i == 0, Reachable: true})
		}
		change(&c)
		got := ""
		for _, f := range c.Analyze(at) {
			got += fmt.Sprintf("%t %s %s: %s", f.NeedsAction(), f.Kind, f.Lock, f.Summary)
		}
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
