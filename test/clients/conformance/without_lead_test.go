//go:build linux

package conformance

import (
	"slices"
	"strings"
)

// withoutLead lists the drivers whose clients have no lead yet.
var withoutLead = []string{
	"java",
}

// lacksLeadFor reports whether the driver's client cannot run the scenario without lead.
func (d driver) lacksLeadFor(s scenario) bool {
	return slices.Contains(withoutLead, d.name) && strings.HasPrefix(strings.TrimPrefix(s.Name, "slow_"), "lead/")
}
