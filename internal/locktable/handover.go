package locktable

import (
	"errors"
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// opHandOver identifies HandOver in stored replies; see requests.go.
const opHandOver uint32 = 16

func (t *Table) handOver(h *command.HandOver) Outcome {
	if err := CheckHandOver(t.settings, h); err != nil {
		return invalid(err)
	}
	c := t.claimOf(h.GetName(), h.GetKey())
	q := request{number: h.GetRequest(), op: opHandOver, key: h.GetKey()}
	return t.inSession(h.GetSession(), q, c, func() Outcome {
		if c == nil || c.Waiting() || c.Lock().Manual() {
			return t.notHeld(h.GetKey())
		}
		return t.handOverTo(c, h.GetTo())
	})
}

// handOverTo ends the lease c in favour of the first waiter with the given owner. It walks the
// queue.
func (t *Table) handOverTo(c *grant.Claim, to string) Outcome {
	l := c.Lock()
	w := l.Waiters().First()
	for ; w != nil; w = w.Next() {
		if _, owner := SplitOwner(ownerName(w)); owner == to {
			break
		}
	}
	if w == nil || l.Holders().Len() != 1 || l.BlockedUntil() != 0 || c.SetSize() > 0 || l.Per() > 0 || !waitsHereOnly(w) {
		return Outcome{Code: NoSuccessor}
	}
	t.cause = &cause{by: strings.Clone(to)}
	t.grants.HandOver(c, w)
	t.cause = nil
	return Outcome{Code: Released, Released: 1}
}

// waitsHereOnly reports whether the session of w has nothing else to wait for once w is granted.
func waitsHereOnly(w *grant.Claim) bool {
	s, l := w.Session(), w.Lock()
	if w.SetSize() > 0 || s == nil || s.NumWaiting() == 1 {
		return w.SetSize() == 0
	}
	together := 0
	for _, c := range s.WaitersOn(l) {
		if c.Mode() == w.Mode() && l.Slots() == 0 && c.SetSize() == 0 {
			together++
		}
	}
	return together == s.NumWaiting()
}

// CheckHandOver validates a HandOver.
func CheckHandOver(s *command.Settings, h *command.HandOver) error {
	if h.GetRequest() != 0 && h.GetSession() == "" {
		return errRequest
	}
	if h.GetTo() == "" {
		return errors.New("the successor is missing")
	}
	return checkOwner(s, h.GetTo(), "")
}
