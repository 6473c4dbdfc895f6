package diagnostics

import (
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

func TestHazardsBecomeFindings(t *testing.T) {
	for _, c := range []struct {
		hazards *command.Hazards
		kind    Kind
		node    string
		isError bool
		shows   string
	}{
		{&command.Hazards{MissingFlags: "--join host2:7334"}, BootstrapFlags, "n1", false, "--join host2:7334"},
		{&command.Hazards{ForeignCaller: "n7"}, SecondCluster, "n1", true, "n7"},
		{&command.Hazards{IgnoredJoin: "host7:7334"}, SecondCluster, "n1", true, "host7:7334"},
		{&command.Hazards{LostPath: "/data/log"}, DataDirLost, "n1", true, "/data/log"},
		{&command.Hazards{ShrunkFollower: "n2"}, LogShrank, "n2", true, "acknowledged to n1"},
	} {
		view := Cluster{Self: "n1", Members: []Member{{Name: "n1", Voter: true, Leader: true, Reachable: true, Hazards: c.hazards}}}
		found := view.Analyze(time.Now())
		if len(found) != 1 {
			t.Fatalf("%v: got %+v", c.hazards, found)
		}
		f := &found[0]
		if f.Kind != c.kind || f.Lock != c.node || f.NeedsAction() != c.isError || !strings.Contains(f.Text+f.Advice, c.shows) {
			t.Errorf("%v: got %+v", c.hazards, f)
		}
	}
}

// The leader may reach members that the reporting node does not, for example after they have moved.
func TestQuorumIsNotReportedLostWhileThereIsALeader(t *testing.T) {
	for _, hasLeader := range []bool{false, true} {
		view := Cluster{Self: "n1", Members: []Member{
			{Name: "n1", Voter: true, Reachable: true}, {Name: "n2", Voter: true, Leader: hasLeader}, {Name: "n3", Voter: true},
		}}
		for _, f := range view.Analyze(time.Now()) {
			if f.Kind == NodeUnreachable && strings.Contains(f.Summary, "too few nodes") == hasLeader {
				t.Errorf("with a leader: %v: got %q", hasLeader, f.Summary)
			}
		}
	}
}
