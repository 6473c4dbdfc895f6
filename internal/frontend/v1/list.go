package v1

import (
	"encoding/base64"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// showLock handles GET /v1/locks/{name}. An unused lock is reported as free.
func (s *Frontend) showLock(c *call) error {
	stale, err := wantsStale(c)
	if err != nil {
		return err
	}
	key, err := headerSecret(c, headerKey)
	if err != nil {
		return err
	}
	var l lockDetails
	name, incidents := c.Params[0], s.config.Recent.Incidents(c.Params[0])
	st, err := s.readLock(c, name, stale, func(t *locktable.Table, now locktable.Time) { l.load(t, name, key, now, &incidents) })
	if err == nil && !stale && l.mine != nil {
		err = s.markSeen(c, key, l.mine)
	}
	if err != nil {
		return err
	}
	s.hide(c, &l)
	l.found = s.withDeadlock(c, name, l.found)
	c.Buf = append(appendStaleness(l.append(c.Buf[:0]), st), '}')
	return c.JSON(http.StatusOK)
}

// respondPage responds with one page of a listing. It fetches the items with read, in batches so
// that it never blocks the lock table for long, and encodes each with one.
func respondPage[T any](s *Frontend, c *call, list string, q *listQuery, read func(t *locktable.Table, prefix, after string, limit int) []T,
	name func(*T) string, one func([]byte, *T, *wallClock) []byte,
) error {
	b := append(c.Buf[:0], `{"`+list+`":[`...)
	last, more := q.after, true
	for left := q.limit; left > 0 && more; {
		step := min(left, listStep)
		var page []T
		var clock wallClock
		err := s.svc.Read(c, func(t *locktable.Table, now locktable.Time) {
			page = service.Page(s.svc, c.Caller(), q.prefix, last, step, name,
				func(prefix, after string, limit int) []T { return read(t, prefix, after, limit) })
			clock = wallClockOf(t, now, 0)
		})
		if err != nil {
			return err
		}
		more = len(page) == step
		for i := range page {
			if left < q.limit {
				b = append(b, ',')
			}
			b, last = one(b, &page[i], &clock), name(&page[i])
			left--
		}
	}
	return endList(c, b, last, more, nil)
}

// endList finishes and sends a listing. If there may be more items, the cursor points after last.
func endList(c *call, b []byte, last string, more bool, st *staleness) error {
	b = append(b, ']')
	if more {
		b = appendString(b, `,"cursor":`, encodeCursor(last))
	}
	c.Buf = append(appendStaleness(b, st), '}')
	return c.JSON(http.StatusOK)
}

// listLocks handles GET /v1/locks.
func (s *Frontend) listLocks(c *call) error {
	q, err := readListQuery(c, nil)
	if err != nil {
		return err
	}
	b := append(c.Buf[:0], `{"locks":[`...)
	last, more := q.after, true
	var oldest *staleness // of the first batch
	for left, scanned := q.limit, 0; left > 0 && more && scanned < maxSearched; {
		step := listStep
		if !q.searches() {
			step = min(left, listStep)
		}
		var page []locktable.LockInfo
		var clock wallClock
		st, err := s.read(c, q.stale, func(t *locktable.Table, now locktable.Time) {
			page = q.searchOwners(t, s.page(c, t, q.prefix, last, step, maxShownListed))
			clock = wallClockOf(t, now, 0)
		})
		if err != nil {
			return err
		}
		if oldest == nil {
			oldest = st
		}
		more = len(page) == step || q.cut
		scanned += len(page) + q.owners
		for i := range page {
			if left == 0 {
				more = true
				break
			}
			last = page[i].Name
			if !q.finds(&page[i]) {
				continue
			}
			if left < q.limit {
				b = append(b, ',')
			}
			s.hideBlockers(c, &page[i])
			b = appendLock(b, &page[i], &clock)
			left--
		}
	}
	return endList(c, b, last, more, oldest)
}

// page returns the next batch of locks that the caller may read.
func (s *Frontend) page(c *call, t *locktable.Table, prefix, after string, limit, perLock int) []locktable.LockInfo {
	return service.Page(s.svc, c.Caller(), prefix, after, limit, func(l *locktable.LockInfo) string { return l.Name },
		func(prefix, after string, limit int) []locktable.LockInfo {
			return t.Locks(prefix, after, limit, perLock)
		})
}

type listQuery struct {
	prefix, after string
	// Lower-case substrings that the lock's name, and the owner of a holder or waiter, must
	// contain.
	contains, owner string
	// candidates selects locks that have a waiter without a timeout, and elections those that a
	// campaign has marked.
	candidates, elections bool
	limit                 int
	stale                 bool

	// The results of searchOwners for the current batch.
	owned  map[string]bool // the locks that match the owner
	owners int             // the number of owners examined
	cut    bool            // the batch was shortened
}

// readListQuery reads the parameters of every listing, and those in extra.
func readListQuery(c *call, extra params) (listQuery, error) {
	q := listQuery{limit: defaultListLimit}
	known := params{
		"prefix":         asText(&q.prefix),
		"contains":       asLower(&q.contains),
		"owner":          asLower(&q.owner),
		"candidates":     asChoice(&q.candidates, "true", "false"),
		"elections":      asChoice(&q.elections, "true", "false"),
		"limit":          asNumber(&q.limit, 1, maxListLimit),
		consistencyParam: asChoice(&q.stale, "stale", "linearizable"),
		"cursor": func(value string) (err error) {
			q.after, err = decodeCursor(value)
			return err
		},
	}
	maps.Copy(known, extra)
	err := readQuery(c, known)
	return q, err
}

// searches reports whether the listing filters the locks that it reads.
func (q *listQuery) searches() bool {
	return q.contains != "" || q.owner != "" || q.candidates || q.elections
}

// searchOwners searches the first maxShown holders and waiters of each lock for the owner. It
// blocks the lock table, so after ownersStep owners it stops and returns a shorter page.
func (q *listQuery) searchOwners(t *locktable.Table, page []locktable.LockInfo) []locktable.LockInfo {
	q.owned, q.owners, q.cut = nil, 0, false
	if q.owner == "" {
		return page
	}
	q.owned = make(map[string]bool)
	for i := range page {
		if q.owners >= ownersStep {
			q.cut = true
			return page[:i]
		}
		name := page[i].Name
		q.owners += t.Owners(name, maxShown, func(owner string) bool {
			q.owned[name] = q.owned[name] || containsFold(owner, q.owner)
			return !q.owned[name]
		})
	}
	return page
}

// finds reports whether the lock matches the query.
func (q *listQuery) finds(l *locktable.LockInfo) bool {
	if q.contains != "" && !strings.Contains(strings.ToLower(l.Name), q.contains) {
		return false
	}
	if q.owner != "" && !q.owned[l.Name] {
		return false
	}
	if q.candidates && !slices.ContainsFunc(l.Waiters, func(w locktable.WaiterInfo) bool { return w.WaitUntil == locktable.Never }) {
		return false
	}
	return !q.elections || l.Election
}

// containsFold reports whether s contains lower, ignoring case.
func containsFold(s, lower string) bool { return strings.Contains(strings.ToLower(s), lower) }

// A cursor is the last name of a page, made opaque. Its first character is a format tag.
const cursorName = "n"

func encodeCursor(after string) string {
	return cursorName + base64.RawURLEncoding.EncodeToString([]byte(after))
}

func decodeCursor(cursor string) (string, error) {
	name, ok := strings.CutPrefix(cursor, cursorName)
	after, err := base64.RawURLEncoding.DecodeString(name)
	if !ok || name == "" || err != nil {
		return "", errors.New("must be the cursor from a previous page")
	}
	return string(after), nil
}
