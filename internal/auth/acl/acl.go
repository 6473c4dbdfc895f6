// Package acl says who may do what with which names. It compares texts, and knows neither tokens nor locks.
package acl

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Permission is what somebody may do with a name.
type Permission string

// The rights. Whoever may do something with a name may also look at it. Admin is every right on every name.
const (
	Read  Permission = "look"  // see who holds a lock, who waits, and its past
	Lock  Permission = "lock"  // acquire, renew, release
	Task  Permission = "task"  // claim, complete, settle and forget tasks
	Break Permission = "break" // ask holders to make way, hand over, break
	Admin Permission = "admin" // tokens, members of the cluster, backups
)

// readAlias is accepted in place of "look". It is never stored, because older nodes would ignore it.
const readAlias Permission = "read"

// All are the rights that somebody can be given.
var All = []Permission{Read, Lock, Task, Break, Admin}

// Grant is one right on one name, or on all names that begin so.
type Grant struct {
	Permission Permission
	Name       string
	Prefix     bool
}

// maxName is more than the longest name of a lock.
const maxName = 1024

// Parse reads "lock:web/*", "look:*", "task:nightly" or "admin". Blanks around the name do not count.
func Parse(s string) (Grant, error) {
	right, name, named := strings.Cut(s, ":")
	if named {
		s = right + ":" + strings.TrimSpace(name)
	}
	return parseStored(s)
}

// parseStored is Parse for what is kept, where a blank is one.
func parseStored(s string) (Grant, error) {
	right, name, named := strings.Cut(strings.TrimSpace(s), ":")
	g := Grant{Permission: Permission(strings.ToLower(strings.TrimSpace(right)))}
	if g.Permission == readAlias {
		g.Permission = Read
	}
	if !slices.Contains(All, g.Permission) {
		return g, fmt.Errorf("unknown permission %q; use read (or look), lock, task, break or admin", right)
	}
	if g.Permission == Admin {
		if named && name != "*" {
			return g, errors.New("the admin permission covers all names, so write it without a name")
		}
		return Grant{Permission: Admin, Prefix: true}, nil
	}
	if !named || name == "" {
		return g, fmt.Errorf("the %s permission needs a name, such as %s:web/* for a prefix or %s:* for all names", g.Permission, g.Permission, g.Permission)
	}
	if len(name) > maxName {
		return g, fmt.Errorf("the name in a permission is too long: %d bytes, and the maximum is %d", len(name), maxName)
	}
	if !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) {
		return g, errors.New("the name in a permission must be UTF-8 without control characters")
	}
	g.Name, g.Prefix = strings.CutSuffix(name, "*")
	if strings.Contains(g.Name, "*") {
		return g, fmt.Errorf("%q has a * that is not at the end; only prefixes are supported", name)
	}
	return g, nil
}

// String is what Parse reads.
func (g Grant) String() string {
	switch {
	case g.Permission == Admin:
		return string(Admin)
	case g.Prefix:
		return string(g.Permission) + ":" + g.Name + "*"
	}
	return string(g.Permission) + ":" + g.Name
}

// covers tells whether the grant is on the name.
func (g Grant) covers(name string) bool {
	return g.Name == name || g.Prefix && strings.HasPrefix(name, g.Name)
}

// Set is what somebody may do.
type Set []Grant

// ParseAll reads several grants.
func ParseAll(texts []string) (Set, error) {
	set := make(Set, 0, len(texts))
	for _, s := range texts {
		g, err := Parse(s)
		if err != nil {
			return nil, err
		}
		set = append(set, g)
	}
	return set, nil
}

// Allows tells whether the set has the right on the name.
func (s Set) Allows(right Permission, name string) bool {
	for _, g := range s {
		if g.Permission == Admin || (g.Permission == right || right == Read) && g.covers(name) {
			return true
		}
	}
	return false
}

// Everywhere tells whether the set has the right on all names.
func (s Set) Everywhere(right Permission) bool {
	for _, g := range s {
		if g.Permission == Admin || (g.Permission == right || right == Read) && g.Prefix && g.Name == "" {
			return true
		}
	}
	return false
}

// Texts returns the grants as Parse reads them.
func (s Set) Texts() []string {
	texts := make([]string, len(s))
	for i, g := range s {
		texts[i] = g.String()
	}
	return texts
}

// Known reads the grants that it understands.
func Known(texts []string) Set {
	var set Set
	for _, s := range texts {
		if g, err := parseStored(s); err == nil {
			set = append(set, g)
		}
	}
	return set
}

// Somewhere tells whether the set has the right on any name.
func (s Set) Somewhere(right Permission) bool {
	return slices.ContainsFunc(s, func(g Grant) bool { return right == Read || g.Permission == Admin || g.Permission == right })
}

// Span is a part of all names: those that begin with Prefix, or that name alone.
type Span struct {
	Prefix string
	Alone  bool
}

// Spans returns where the names are that begin with prefix and at which the set may look. They are in order, and none is within another.
func (s Set) Spans(prefix string) []Span {
	if s.Everywhere(Read) {
		return []Span{{Prefix: prefix}}
	}
	var spans []Span
	for _, g := range s {
		switch {
		case g.Prefix && strings.HasPrefix(prefix, g.Name):
			return []Span{{Prefix: prefix}}
		case strings.HasPrefix(g.Name, prefix):
			spans = append(spans, Span{g.Name, !g.Prefix})
		}
	}
	slices.SortFunc(spans, func(a, b Span) int {
		if a.Prefix == b.Prefix && a.Alone != b.Alone { // the wider one first
			return map[bool]int{true: 1, false: -1}[a.Alone]
		}
		return strings.Compare(a.Prefix, b.Prefix)
	})
	apart := spans[:0]
	for _, next := range spans {
		if n := len(apart); n > 0 && (apart[n-1] == next || !apart[n-1].Alone && strings.HasPrefix(next.Prefix, apart[n-1].Prefix)) {
			continue // it is within the one before
		}
		apart = append(apart, next)
	}
	return apart
}
