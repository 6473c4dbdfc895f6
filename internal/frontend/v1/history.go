package v1

import (
	"errors"
	"net/http"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// endNames names the ways in which a lease can end. They match the event names.
var endNames = map[locktable.EventKind]string{
	locktable.EventReleased:   "released",
	locktable.EventExpired:    "expired",
	locktable.EventBroken:     "revoked",
	locktable.EventHandedOver: "handed_over",
}

// historySkew is how far in the future the "at" parameter may be, since the client's clock may be
// ahead.
const historySkew = time.Minute

// historyQuery holds the parameters of a history request.
type historyQuery struct {
	limit int
	at    time.Time // zero if there is no "at" parameter
	stale bool
}

// lockHistory holds the current and past leases of one lock.
type lockHistory struct {
	holders []locktable.HolderInfo
	past    []locktable.PastHold
	first   *locktable.PastHold // the oldest lease in the history, or nil
	count   int                 // the exact number of current holders
	clock   wallClock
}

// showHistory handles GET /v1/locks/{name}/history.
func (s *Frontend) showHistory(c *call) error {
	q, err := readHistoryQuery(c)
	if err != nil {
		return err
	}
	name := c.Params[0]
	var h lockHistory
	st, err := s.readLock(c, name, q.stale, func(t *locktable.Table, now locktable.Time) { h.load(t, name, now) })
	if err != nil {
		return err
	}
	if err := h.choose(&q); err != nil {
		return err
	}
	c.Buf = append(appendStaleness(h.append(c.Buf[:0], name, &q), st), '}')
	return c.JSON(http.StatusOK)
}

func readHistoryQuery(c *call) (historyQuery, error) {
	q := historyQuery{limit: defaultListLimit}
	err := readQuery(c, params{
		"limit":          asNumber(&q.limit, 1, maxListLimit),
		consistencyParam: asChoice(&q.stale, "stale", "linearizable"),
		"at": func(value string) (err error) {
			if q.at, err = time.Parse(time.RFC3339, value); err != nil || q.at.Unix() < 0 {
				return errors.New("must be an RFC 3339 time such as 2026-11-24T02:03:00Z, with any + encoded as %2B")
			}
			return nil
		},
	})
	return q, err
}

// load reads the leases of a lock from the table.
func (h *lockHistory) load(t *locktable.Table, name string, now locktable.Time) {
	info, _ := t.Lock(name, maxShown)
	h.holders, h.count = info.Holders, info.NumHolders
	h.past = t.History(name, locktable.MaxHistoryPerLock(t.Settings()))
	if n := len(h.past); n > 0 {
		h.first = &h.past[n-1]
	}
	h.clock = wallClockOf(t, now, 0)
}

// choose filters the leases by the query.
func (h *lockHistory) choose(q *historyQuery) error {
	if !q.at.IsZero() {
		if q.at.After(h.clock.at(h.clock.now).Add(historySkew)) {
			return apierr.InvalidField("at", `The parameter "at" is in the future.`)
		}
		h.keepAt(q.at)
	}
	h.past = h.past[:min(len(h.past), q.limit)]
	return nil
}

// keepAt keeps the leases that were active at the given time. The instant between two leases
// belongs to the later one. A time without a fraction covers the whole second, because users copy
// it from listings and logs, and a lease may have started within that second.
func (h *lockHistory) keepAt(at time.Time) {
	until := at
	if at.Nanosecond() == 0 {
		until = at.Add(time.Second - 1)
	}
	var holders []locktable.HolderInfo
	for i := range h.holders {
		if !h.clock.at(h.holders[i].Since).After(until) {
			holders = append(holders, h.holders[i])
		}
	}
	var past []locktable.PastHold
	for i := range h.past {
		if !h.clock.at(h.past[i].Since).After(until) && h.clock.at(h.past[i].Ended).After(at) {
			past = append(past, h.past[i])
		}
	}
	h.holders, h.past, h.count = holders, past, len(holders)
}

// append appends the history without its closing brace.
func (h *lockHistory) append(b []byte, name string, q *historyQuery) []byte {
	b = appendString(b, `{"name":`, name)
	if !q.at.IsZero() {
		b = appendTime(b, `,"at":`, q.at)
	}
	b = appendHolders(b, &locktable.LockInfo{Holders: h.holders, NumHolders: h.count}, &h.clock)
	b = appendList(b, `,"holds":`, h.past, func(b []byte, p *locktable.PastHold) []byte { return appendPastHold(b, p, &h.clock) })
	if h.first != nil {
		b = appendWallTime(b, `,"remembered_since":`, h.first.Since, &h.clock)
	}
	return b
}

func appendPastHold(b []byte, p *locktable.PastHold, clock *wallClock) []byte {
	b = append(b, '{')
	b = appendOwner(b, p.Owner, "")
	b = appendNumber(b, `"token":`, p.Token)
	b = appendPermits(appendKind(b, p.Mode, p.Slots, p.Permits.Per), p.Permits)
	b = appendSince(append(b, ','), p.Since, clock)
	b = appendWallTime(b, `,"ended":`, p.Ended, clock)
	b = appendMillis(b, `,"held_for":`, p.Ended.Sub(p.Since))
	b = appendMillis(b, `,"waited":`, p.Waited)
	b = appendString(b, `,"end":`, endNames[p.How])
	b = appendText(b, "by", locktable.DisplayOwner(p.By))
	return append(appendText(b, "reason", p.Reason), '}')
}
