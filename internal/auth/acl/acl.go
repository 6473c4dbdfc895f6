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
	return g.Name == name || g.Prefix && strings.HasPrefix(name, g.Name)
}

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
		if g.Permission == Admin || (g.Permission == right || right == Read) && g.covers(name) {
			return true
		}
	}
	return false
}

// Everywhere reports whether the set grants the permission on all names.
func (s Set) Everywhere(right Permission) bool {
	for _, g := range s {
		if g.Permission == Admin || (g.Permission == right || right == Read) && g.Prefix && g.Name == "" {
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
	return slices.ContainsFunc(s, func(g Grant) bool { return right == Read || g.Permission == Admin || g.Permission == right })
}

// Span is a range of names: all that start with Prefix or, if Alone is set, only Prefix itself.
type Span struct {
	Prefix string
	Alone  bool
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
			spans = append(spans, Span{g.Name, !g.Prefix})
		}
	}
	slices.SortFunc(spans, func(a, b Span) int {
		if a.Prefix == b.Prefix && a.Alone != b.Alone { // the prefix before the exact name
			return map[bool]int{true: 1, false: -1}[a.Alone]
		}
		return strings.Compare(a.Prefix, b.Prefix)
	})
	apart := spans[:0]
	for _, next := range spans {
		if n := len(apart); n > 0 && (apart[n-1] == next || !apart[n-1].Alone && strings.HasPrefix(next.Prefix, apart[n-1].Prefix)) {
			continue // contained in the previous span
		}
		apart = append(apart, next)
	}
	return apart
}
