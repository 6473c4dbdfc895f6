package v1

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// listHoldings handles GET /v1/holdings: what one owner runs, holds and waits for. Unlike a search for
// locks, it scans until its page is full, so only the last page is short.
func (s *Frontend) listHoldings(call *call) error {
	query, err := readHoldingsQuery(call)
	if err != nil {
		return err
	}

	// This read brings the node up to date, so the turns of the scan need no round trips.
	staleInfo, err := s.read(call, query.stale, func(*locktable.Table, locktable.Time) {})
	if err != nil {
		return err
	}

	// One more than the limit shows whether there is another page.
	found, err := s.findHoldings(call, &query, query.limit+1)
	if err != nil {
		return err
	}

	// This read gives a time that no row is ahead of, and fails if the access token was revoked meanwhile.
	var clock wallClock
	if _, err := s.read(call, query.stale, func(table *locktable.Table, now locktable.Time) {
		clock = wallClockOf(table, now, 0)
	}); err != nil {
		return err
	}

	last, more := "", len(found) > query.limit
	if more {
		found = found[:query.limit]
		last = formatPosition(found[query.limit-1].HoldingPosition)
	}

	b := append(call.Buf[:0], `{"holdings":[`...)
	for i := range found {
		if i > 0 {
			b = append(b, ',')
		}
		if waiter := found[i].Waiter; waiter != nil {
			waiter.BlockedBy = s.svc.HideBlocker(call.Caller(), waiter.BlockedBy)
		}
		b = appendHolding(b, &found[i], &clock)
	}
	return endList(call, b, last, more, staleInfo)
}

type holdingsQuery struct {
	owner, prefix string
	contains      string // in lower case
	after         locktable.HoldingPosition
	limit         int
	stale         bool
}

func readHoldingsQuery(call *call) (holdingsQuery, error) {
	query := holdingsQuery{after: locktable.HoldingPosition{Task: true}, limit: defaultListLimit}
	err := readQuery(call, params{
		"owner":          asText(&query.owner),
		"prefix":         asText(&query.prefix),
		"contains":       asLower(&query.contains),
		"limit":          asNumber(&query.limit, 1, maxListLimit),
		consistencyParam: asChoice(&query.stale, "stale", "linearizable"),
		"cursor": func(value string) (err error) {
			query.after, err = decodePosition(value)
			return err
		},
	})
	if err == nil && query.owner == "" {
		err = apierr.InvalidField("owner", `The parameter "owner" is required. It names the owner whose holdings to list.`)
	}
	return query, err
}

// formatPosition returns the text inside a cursor, such as "lock 41 db".
func formatPosition(position locktable.HoldingPosition) string {
	kind := "lock"
	if position.Task {
		kind = "task"
	}
	return fmt.Sprintf("%s %d %s", kind, position.Seq, position.Name)
}

func decodePosition(cursor string) (locktable.HoldingPosition, error) {
	text, _ := decodeCursor(cursor) // empty after an error
	kind, rest, _ := strings.Cut(text, " ")
	digits, name, _ := strings.Cut(rest, " ")

	seq, err := strconv.ParseUint(digits, 10, 64)
	if err != nil || name == "" || kind != "lock" && kind != "task" {
		return locktable.HoldingPosition{}, errors.New("must be the cursor from a previous page of holdings")
	}
	return locktable.HoldingPosition{Task: kind == "task", Name: name, Seq: seq}, nil
}

// findHoldings returns the first limit holdings that match the query.
func (s *Frontend) findHoldings(call *call, query *holdingsQuery, limit int) (found []locktable.Holding, err error) {
	scan := holdingScan{
		filter: locktable.HoldingFilter{
			Prefix: query.prefix,
			Client: func(owner, _ string) bool { return isOwner(owner, query.owner) },
		},
		holdingsLeft: limit,
		stepsLeft:    math.MaxInt,
		visit:        func(holdings []locktable.Holding) { found = append(found, holdings...) },
	}
	if query.contains != "" {
		scan.filter.Name = func(name string) bool { return containsFold(name, query.contains) }
	}

	err = s.scanHoldings(call, &scan, query.after)
	if err == nil && query.after.Task { // the locks follow the tasks
		err = s.scanHoldings(call, &scan, locktable.HoldingPosition{})
	}
	return found, err
}

// isOwner reports whether name is the owner in verified, alone or as a wait chain shows it.
func isOwner(verified, name string) bool {
	identity, owner := locktable.SplitOwner(verified)
	if owner == name {
		return true
	}
	// The prefix saves building the text for nearly all other owners.
	return identity != "" && strings.HasPrefix(name, owner) && locktable.DisplayOwner(verified) == name
}

// holdingScan is a search for holdings, which ends when it has used up either of its allowances.
type holdingScan struct {
	filter                  locktable.HoldingFilter
	holdingsLeft, stepsLeft int
	// visit gets the matches in order. The lock table is not blocked meanwhile.
	visit func([]locktable.Holding)
}

// scanHoldings scans the tasks or the locks that the caller may read, after a position. It blocks the
// lock table for ownersStep steps at a time, plus the steps that finish a lock. It reads this node's
// table, which the caller must have brought up to date.
func (s *Frontend) scanHoldings(call *call, scan *holdingScan, after locktable.HoldingPosition) error {
	permissions, _ := s.svc.Permissions(call.Caller()) // a rejected caller has none
	for _, span := range permissions.Spans(scan.filter.Prefix) {
		filter := scan.filter
		filter.Prefix = span.Prefix
		filter.Exact = span.Alone

		page := locktable.HoldingPage{More: true, Last: after}
		for page.More && scan.holdingsLeft > 0 && scan.stepsLeft > 0 {
			if err := s.readTurn(func(table *locktable.Table) {
				page = table.Holdings(&filter, page.Last, min(scan.holdingsLeft, maxShown), ownersStep)
			}); err != nil {
				return err
			}

			scan.holdingsLeft -= len(page.Holdings)
			scan.stepsLeft -= page.Steps
			scan.visit(page.Holdings)
		}
	}
	return nil
}

// readTurn reads this node's table for one turn of a bulk read. It fails if the node has halted, which
// must not pass for the end of the scan.
func (s *Frontend) readTurn(read func(*locktable.Table)) error {
	var err error = errNotJoined
	s.svc.ReadStalePage(func(table *locktable.Table, _ uint64, _ time.Duration) {
		read(table)
		err = nil
	})
	return err
}

func appendHolding(b []byte, holding *locktable.Holding, clock *wallClock) []byte {
	b = appendString(b, `{"name":`, holding.Name)
	if holding.Task {
		b = append(b, `,"task":true`...)
	} else if holding.Slots > 0 {
		b = appendNumber(b, `,"slots":`, holding.Slots)
	}
	b = appendNumber(b, `,"queue_length":`, holding.NumWaiters)

	if holding.Holder != nil {
		b = appendHolder(append(b, `,"holder":`...), holding.Holder, clock)
	}
	if holding.Waiter != nil {
		b = appendWaiter(append(b, `,"waiter":`...), holding.Waiter, clock)
	}
	return append(b, '}')
}
