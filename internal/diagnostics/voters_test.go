package diagnostics

import (
	"slices"
	"testing"
	"time"
)

func TestOnlyTwoReachableVotersGetTheNotice(t *testing.T) {
	leader := Member{Voter: true, Reachable: true, Leader: true}
	voter := Member{Voter: true, Reachable: true}
	joining := Member{Reachable: true}
	down := Member{Voter: true}

	for name, test := range map[string]struct {
		members []Member
		want    []Kind
	}{
		"two voters":                 {[]Member{leader, voter}, []Kind{TwoVoters}},
		"a single server":            {[]Member{leader}, nil},
		"three voters":               {[]Member{leader, voter, voter}, nil},
		"a second node is joining":   {[]Member{leader, joining}, nil},
		"a third node is joining":    {[]Member{leader, voter, joining}, nil},
		"one of two nodes is down":   {[]Member{leader, down}, []Kind{NodeUnreachable}},
		"one of three nodes is down": {[]Member{leader, voter, down}, []Kind{NodeUnreachable}},
	} {
		var got []Kind
		for _, finding := range (&Cluster{Members: test.members}).Analyze(time.Now()) {
			got = append(got, finding.Kind)
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}

func TestTwoVotersIsANoticeAboutNodes(t *testing.T) {
	voter := Member{Voter: true, Reachable: true}
	finding := (&Cluster{Members: []Member{voter, voter}}).voterFindings()[0]

	if finding.NeedsAction() {
		t.Error("the finding is an error, which would fail health checks")
	}
	if got := finding.Subject(); got != "node" {
		t.Errorf("the subject is %q", got)
	}
}
