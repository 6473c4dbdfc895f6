package diagnostics

import (
	"math"
	"testing"
)

func TestLiveHeapIsANoticeFromSixtyPercentOfTheLimit(t *testing.T) {
	for memory, want := range map[Memory]string{
		{}:                                    "",
		{Live: 1 << 40, Limit: math.MaxInt64}: "",
		{Live: 599, Limit: 1000}:              "",
		{Live: 600, Limit: 1000}:              "60% of the memory limit is used",
		{Live: 2000, Limit: 1000}:             "200% of the memory limit is used",
	} {
		got := ""
		for _, finding := range memory.Findings("n1") {
			got += finding.Summary
			if finding.NeedsAction() || finding.Subject() != "node" {
				t.Errorf("%+v: got %+v, want a notice about the node", memory, finding)
			}
		}
		if got != want {
			t.Errorf("%+v: got %q, want %q", memory, got, want)
		}
	}
}
