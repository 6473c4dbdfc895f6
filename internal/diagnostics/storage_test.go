package diagnostics

import (
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// A restore beside a running cluster starts a second one, and operators take the first remedy.
func TestRestoreIsAdvisedOnlyForSingleServer(t *testing.T) {
	view := Cluster{TemporaryStorage: "on tmpfs"}
	member := Member{Hazards: &command.Hazards{LostPath: "/data"}}

	for _, finding := range []Finding{view.storageFindings()[0], member.dataFindings(false)[0]} {
		forMember, _, _ := strings.Cut(finding.Advice, "For a single server")
		if strings.Contains(forMember, "restore") {
			t.Errorf("%s advises a restore before its condition: %s", finding.Kind, finding.Advice)
		}
		if !strings.Contains(forMember, "a cluster, replace") {
			t.Errorf("%s does not first advise replacing a member: %s", finding.Kind, finding.Advice)
		}
	}
}
