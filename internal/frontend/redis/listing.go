package redis

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// find calls f with the keys that match a pattern, as far as the client may look at them. Those that the tx knows are as its earlier commands have
// left them.
func (t *tx) find(pattern string, f func(name string) error) error {
	for _, name := range slices.Sorted(maps.Keys(t.keys)) {
		if t.keys[name].now.exists && !isNote(name) && like(pattern, name) {
			if err := f(name); err != nil {
				return err
			}
		}
	}
	after, prefix := "", begins(pattern)
	for {
		var page []locktable.LockInfo
		var now locktable.Time
		err := t.c.svc.Read(t.c.conn, func(table *locktable.Table, at locktable.Time) {
			now = at
			page = service.Page(t.c.svc, t.c.conn.Caller(), prefix, after, maxPage, func(l *locktable.LockInfo) string { return l.Name },
				func(prefix, after string, limit int) []locktable.LockInfo {
					return table.Locks(prefix, after, limit, 1)
				})
		})
		if err != nil {
			return err
		}
		for i := range page {
			if l := &page[i]; t.keys[l.Name] == nil && like(pattern, l.Name) && isThere(l, now) {
				if err := f(l.Name); err != nil {
					return err
				}
			}
		}
		if len(page) < maxPage {
			return nil
		}
		after = page[len(page)-1].Name
	}
}

// names returns the keys that match a pattern, unless they are too many for an answer.
func (t *tx) names(pattern string) ([]any, error) {
	found := []any{}
	err := t.find(pattern, func(name string) error {
		if len(found) == maxListed {
			return fault("ERR more than " + strconv.Itoa(maxListed) + " keys match; ask for fewer at once")
		}
		found = append(found, name)
		return nil
	})
	return found, err
}

// isThere reports whether a lock is a key: somebody holds it, or a delay blocks it.
func isThere(l *locktable.LockInfo, now locktable.Time) bool {
	if len(l.Holders) == 0 {
		return l.BlockedUntil > now
	}
	return l.Holders[0].Deadline > now
}

func keysLike(t *tx, w []string) (any, error) { return t.names(w[0]) }

// scan is SCAN. It returns all keys with its first answer, which is one more than it has to.
func scan(t *tx, w []string) (any, error) {
	if _, err := strconv.ParseUint(w[0], 10, 64); err != nil {
		return nil, fault("ERR invalid cursor")
	}
	pattern, kind := "*", "string"
	for w = w[1:]; len(w) > 0; w = w[2:] {
		if len(w) == 1 {
			return nil, errSyntax
		}
		switch strings.ToUpper(w[0]) {
		case "MATCH":
			pattern = w[1]
		case "COUNT":
			if n, err := whole(w[1]); err != nil {
				return nil, err
			} else if n < 1 {
				return nil, errSyntax
			}
		case "TYPE":
			kind = strings.ToLower(w[1])
		default:
			return nil, errSyntax
		}
	}
	if kind != "string" {
		return []any{"0", []any{}}, nil
	}
	names, err := t.names(pattern)
	if err != nil {
		return nil, err
	}
	return []any{"0", names}, nil
}

func size(t *tx, _ []string) (any, error) {
	n := int64(0)
	err := t.find("*", func(string) error { n++; return nil })
	return n, err
}

// flush deletes all keys but those that clients of other protocols hold.
func flush(t *tx, w []string) (any, error) {
	if len(w) > 0 && !strings.EqualFold(w[0], "SYNC") && !strings.EqualFold(w[0], "ASYNC") {
		return nil, errSyntax
	}
	names, err := t.names("*")
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		name := name.(string)
		k, err := t.key(name)
		if err != nil {
			return nil, err
		}
		if k.now.exists && !k.foreign {
			if err := t.remove(name, k); err != nil {
				return nil, err
			}
		}
	}
	return status("OK"), nil
}
