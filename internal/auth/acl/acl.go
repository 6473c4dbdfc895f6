// Package acl parses and evaluates permissions on names and name prefixes. It only compares
// strings, and knows nothing about access tokens or locks.
package acl

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Permission is a class of operations on a lock or task.
type Permission string

// The permissions. Each one implies Read on the same names, and Admin implies all permissions on
// all names.
const (
	Read  Permission = "look"  // see holders, waiters and history
	Lock  Permission = "lock"  // acquire, renew, release
	Task  Permission = "task"  // claim, complete, resolve and delete tasks
	Break Permission = "break" // ask for, hand over and force-release locks; manage limits
	Admin Permission = "admin" // manage access tokens, members and backups
)

// readAlias is accepted in place of "look". It is never stored, because older nodes would ignore
// it.
const readAlias Permission = "read"

// All lists the permissions that can be granted.
var All = []Permission{Read, Lock, Task, Break, Admin}

// Grant is one permission on one name, or on all names with a prefix.
type Grant struct {
	Permission Permission
	Name       string
	Prefix     bool
}

// maxName is larger than the longest lock name.
const maxName = 1024

// Parse parses a grant such as "lock:web/*", "read:*", "task:nightly" or "admin". Spaces around the
// name are ignored.
func Parse(s string) (Grant, error) {
	right, name, named := strings.Cut(s, ":")
	if named {
		s = right + ":" + strings.TrimSpace(name)
	}
	return parseStored(s)
}

// parseStored parses a stored grant, in which a space before the name is significant.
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

// String returns the grant in the form that Parse accepts.
func (g Grant) String() string {
	switch {
	case g.Permission == Admin:
		return string(Admin)
	case g.Prefix:
		return string(g.Permission) + ":" + g.Name + "*"
	}
	return string(g.Permission) + ":" + g.Name
}

// Display returns stored grants as the manual spells them, with "read" in place of "look".
func Display(texts []string) string {
	shown := slices.Clone(texts)
	for i, text := range shown {
		if name, found := strings.CutPrefix(text, string(Read)+":"); found {
			shown[i] = string(readAlias) + ":" + name
		}
	}
	return strings.Join(shown, " ")
}

// covers reports whether the grant applies to name.
func (g Grant) covers(name string) bool {
	if g.Prefix {
		return strings.HasPrefix(name, g.Name)
	}
	return g.Name == name
}

// coversAll reports whether the grant applies to every name.
func (g Grant) coversAll() bool { return g.Prefix && g.Name == "" }

// implies reports whether the grant gives a permission on the names that it covers. Every
// permission implies itself and Read.
func (g Grant) implies(right Permission) bool { return g.Permission == right || right == Read }

// isAdmin reports whether the grant gives all permissions on all names.
func (g Grant) isAdmin() bool { return g.Permission == Admin }

// Set is the list of grants of one caller.
type Set []Grant

// ParseAll parses a list of grants.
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

// Allows reports whether the set grants the permission on name.
func (s Set) Allows(right Permission, name string) bool {
	for _, g := range s {
		if g.isAdmin() || (g.implies(right) && g.covers(name)) {
			return true
		}
	}
	return false
}

// Everywhere reports whether the set grants the permission on all names.
func (s Set) Everywhere(right Permission) bool {
	for _, g := range s {
		if g.isAdmin() || (g.implies(right) && g.coversAll()) {
			return true
		}
	}
	return false
}

// Texts returns the grants in the form that Parse accepts.
func (s Set) Texts() []string {
	texts := make([]string, len(s))
	for i, g := range s {
		texts[i] = g.String()
	}
	return texts
}

// Known parses stored grants and skips those that this version does not understand.
func Known(texts []string) Set {
	var set Set
	for _, s := range texts {
		if g, err := parseStored(s); err == nil {
			set = append(set, g)
		}
	}
	return set
}

// Somewhere reports whether the set grants the permission on at least one name.
func (s Set) Somewhere(right Permission) bool {
	return slices.ContainsFunc(s, func(g Grant) bool { return g.isAdmin() || g.implies(right) })
}

// Span is a range of names: all that start with Prefix or, if Alone is set, only Prefix itself.
type Span struct {
	Prefix string
	Alone  bool
}

// contains reports whether all names of other are in s.
func (s Span) contains(other Span) bool {
	if s.Alone {
		return s == other
	}
	return strings.HasPrefix(other.Prefix, s.Prefix)
}

// compareSpans orders spans by name, and a prefix before the exact name that equals it.
func compareSpans(a, b Span) int {
	switch {
	case a.Prefix != b.Prefix:
		return strings.Compare(a.Prefix, b.Prefix)
	case a.Alone == b.Alone:
		return 0
	case a.Alone:
		return 1
	}
	return -1
}

// Spans returns the names under prefix that the set may read, as sorted, disjoint spans.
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
			spans = append(spans, Span{Prefix: g.Name, Alone: !g.Prefix})
		}
	}
	// In this order, a span comes directly before those that it contains.
	slices.SortFunc(spans, compareSpans)
	disjoint := spans[:0]
	for _, next := range spans {
		if n := len(disjoint); n == 0 || !disjoint[n-1].contains(next) {
			disjoint = append(disjoint, next)
		}
	}
	return disjoint
}
