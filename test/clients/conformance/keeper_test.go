//go:build linux

package conformance

import (
	"slices"
	"strings"
)

// withoutKeeper lists the drivers whose clients still renew each lease through its single route.
var withoutKeeper = []string{
	"typescript",
}

// needsKeeper has the prefixes of the scenarios that those drivers skip.
var needsKeeper = []string{"keeper/", "requests/renewal", "renewal/older grant"}

// lacksKeeperFor reports whether the driver's client cannot run the scenario without a keeper.
func (d driver) lacksKeeperFor(s scenario) bool {
	return slices.Contains(withoutKeeper, d.name) &&
		slices.ContainsFunc(needsKeeper, func(prefix string) bool { return strings.HasPrefix(s.Name, prefix) })
}
