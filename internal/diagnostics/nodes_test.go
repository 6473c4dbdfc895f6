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
			if f.Kind == NodeUnreachable && strings.Contains(f.Summary, "n1 reaches too few nodes") == hasLeader {
				t.Errorf("with a leader: %v: got %q", hasLeader, f.Summary)
			}
		}
	}
}

func TestRestartAndRemovalAreAdvisedOnlyWithAQuorum(t *testing.T) {
	up, leader, down := Member{Voter: true, Reachable: true}, Member{Voter: true, Reachable: true, Leader: true}, Member{Voter: true}
	for name, c := range map[string]struct {
		members   []Member
		hasQuorum bool
	}{
		"two of three":                  {[]Member{leader, up, down}, true},
		"two of three, in an election":  {[]Member{up, up, down}, true},
		"a leader that is out of reach": {[]Member{up, {Voter: true, Leader: true}, down}, true},
		"one of three":                  {[]Member{up, down, down}, false},
		"one of two":                    {[]Member{up, down}, false},
		"one of two, and a non-voter":   {[]Member{up, down, {Reachable: true}}, false},
		"two of five":                   {[]Member{up, up, down, down, down}, false},
	} {
		c.members[0].Hazards = &command.Hazards{LostPath: "/data/log"}
		advice := map[Kind]string{}
		for _, f := range (&Cluster{Members: c.members}).Analyze(time.Now()) {
			advice[f.Kind] = f.Advice
		}
		for _, kind := range []Kind{NodeUnreachable, DataDirLost} {
			if strings.Contains(advice[kind], "cluster remove") != c.hasQuorum {
				t.Errorf("%s: %s advises %q", name, kind, advice[kind])
			}
		}
		for phrase, want := range map[string]bool{
			"Restart the node":      c.hasQuorum,
			"before you restart it": !c.hasQuorum,
			"backup --data-dir":     !c.hasQuorum,
		} {
			if strings.Contains(advice[NodeUnreachable], phrase) != want {
				t.Errorf("%s: the advice is %q; want %q in it: %v", name, advice[NodeUnreachable], phrase, want)
			}
		}
	}
}
