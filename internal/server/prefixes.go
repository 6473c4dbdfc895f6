package server

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// maxMetricsPrefixes bounds the size of a scrape. Each prefix adds 51 series.
const maxMetricsPrefixes = 100

// noPrefix is the index for a name that has none of the prefixes.
const noPrefix = -1

// prefixList holds the values of --metrics-prefix, and finds the longest one that a name has.
type prefixList struct {
	sorted []string
	// parents has, for each prefix, the index of the longest other one with which it starts.
	parents []int
}

// newPrefixList validates the prefixes, and ignores duplicates.
func newPrefixList(prefixes []string) (*prefixList, error) {
	distinct := slices.Compact(slices.Sorted(slices.Values(prefixes)))
	if len(distinct) > maxMetricsPrefixes {
		return nil, fmt.Errorf("there are %d prefixes, but the maximum is %d", len(distinct), maxMetricsPrefixes)
	}

	list := &prefixList{}
	for _, prefix := range distinct {
		if err := checkPrefix(prefix); err != nil {
			return nil, err
		}
		list.parents = append(list.parents, list.longest(prefix))
		list.sorted = append(list.sorted, prefix)
	}
	return list, nil
}

// checkPrefix rejects the mistakes that would otherwise show only as metrics that stay at zero.
func checkPrefix(prefix string) error {
	switch {
	case prefix == "":
		return errors.New("a prefix is empty; check the list for a stray comma")
	case strings.Contains(prefix, "*"):
		return fmt.Errorf(`%q has a wildcard; pass only the start of the names, such as "web/"`, prefix)
	case prefix != strings.TrimSpace(prefix):
		return fmt.Errorf("%q starts or ends with a space; separate the prefixes with commas alone", prefix)
	}

	if err := locktable.CheckName(locktable.DefaultSettings(), prefix); err != nil {
		return fmt.Errorf("%q: %w", prefix, err)
	}
	return nil
}

// longest returns the index of the longest prefix of name, or noPrefix.
func (l *prefixList) longest(name string) int {
	next, isExact := slices.BinarySearchFunc(l.sorted, name, strings.Compare)
	if isExact {
		return next
	}

	// Whatever sorts between a name and one of its prefixes has that prefix too. So the match is
	// the element just before the name, or one of that element's own prefixes.
	i := next - 1
	for i != noPrefix && !strings.HasPrefix(name, l.sorted[i]) {
		i = l.parents[i]
	}
	return i
}
