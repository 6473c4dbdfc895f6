package locktable

import (
	"errors"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// CheckLimit returns the first rule that p breaks, or nil.
func CheckLimit(s *command.Settings, p *command.PutLimit) error {
	if err := CheckName(s, p.GetName()); err != nil {
		return err
	}
	if p.GetSlots() == 0 {
		return errors.New("a limit has 1 slot or more")
	}
	return checkKind(s, &command.SetMember{Slots: p.GetSlots(), Per: p.GetPer()})
}

func (t *Table) putLimit(p *command.PutLimit) Outcome {
	if err := CheckLimit(t.settings, p); err != nil {
		return invalid(err)
	}
	l := t.grants.Lock(p.GetName())
	switch {
	case l != nil && l.InUse() && (l.Slots() == 0 || (l.Per() > 0) != (p.GetPer() > 0)):
		return Outcome{Code: ModeMismatch}
	case l == nil && t.grants.NumLocks() >= int(t.settings.GetMaxLocks()):
		return Outcome{Code: TooManyLocks}
	case l == nil && !t.textFits(len(p.GetName())):
		return Outcome{Code: TooMuchText}
	}
	t.emit(Event{Kind: EventLimitSet, Lock: p.GetName(), Slots: p.GetSlots(), Permits: Permits{Per: time.Duration(p.GetPer())}})
	l = t.grants.Limit(grant.LockRequest{Name: p.GetName(), Slots: p.GetSlots(), Per: time.Duration(p.GetPer()), Lock: l})
	t.limited.Set(l.Name(), l)
	return Outcome{Code: Done}
}

func (t *Table) removeLimit(r *command.RemoveLimit) Outcome {
	l, known := t.limited.Delete(r.GetName())
	if !known {
		return Outcome{Code: NotHeld}
	}
	t.emit(Event{Kind: EventLimitRemoved, Lock: l.Name()})
	t.grants.Limit(grant.LockRequest{Name: l.Name(), Lock: l})
	return Outcome{Code: Done}
}

// checkFit refuses a wish that the lock, as it is used or limited, can never grant.
func (t *Table) checkFit(w grant.LockRequest) (Outcome, bool) {
	l := w.Lock
	switch {
	case l != nil && l.Fixed() && !l.Fits(w), w.Slots > 0 && w.Mode == grant.Shared:
		return t.mismatch(l), true
	case w.Slots == 0 && w.Take > 1:
		return invalid(errNoSlots), true
	case w.Slots > 0 && w.Take > w.Slots:
		return Outcome{Code: TooFewSlots, Slots: w.Slots}, true
	}
	return Outcome{}, false
}

var errNoSlots = errors.New("take says how many of the slots to take, and the lock has no limit: say how many slots there are")

// Limits describes up to limit locks that have a limit and whose names begin with prefix and come after the name after, in the byte order
// of names. It shows no holders and no waiters.
func (t *Table) Limits(prefix, after string, limit int) []LockInfo {
	var out []LockInfo
	t.limited.Ascend(max(prefix, after), func(name string, l *grant.Lock) bool {
		if len(out) >= limit || !strings.HasPrefix(name, prefix) {
			return false
		}
		if name > after {
			out = append(out, t.lockInfo(l, 0))
		}
		return true
	})
	return out
}
