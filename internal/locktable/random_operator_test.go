package locktable

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

func sameAsk(a, b *AskInfo) bool { return a == b || a != nil && b != nil && *a == *b }

// sameOperatorViews compares the history, expected waits, wait chains and the wall clock.
func (w *world) sameOperatorViews() error {
	for _, name := range w.locks() {
		if a, b := w.t.History(name, 3), w.m.History(name, 3); !slices.Equal(a, b) {
			return fmt.Errorf("history records of %q: %+v, the model has %+v", name, a, b)
		}
		a, aok := w.t.Expected(name)
		b, bok := w.m.Expected(name)
		if a != b || aok != bok {
			return fmt.Errorf("expected wait for %q: %v %v, the model has %v %v", name, a, aok, b, bok)
		}
		since, paused := w.t.PausedSince(name)
		if want, wantPaused := w.m.PausedSince(name); since != want || paused != wantPaused {
			return fmt.Errorf("pause of %q: %v %v, the model has %v %v", name, since, paused, want, wantPaused)
		}
		for _, limit := range []int{1, 2, 10} {
			if a, b := w.t.Explain(name, limit), w.m.Explain(name, limit); !reflect.DeepEqual(a, b) {
				return fmt.Errorf("chain of %q: %+v, the model has %+v", name, a, b)
			}
		}
	}
	cut, isCut := w.t.HistoryCut(w.t.Now())
	if want, wantCut := w.m.HistoryCut(w.t.Now()); cut != want || isCut != wantCut {
		return fmt.Errorf("cut of the history: %v %v, the model has %v %v", cut, isCut, want, wantCut)
	}
	for _, at := range []Time{0, w.t.Now() / 2, w.t.Now(), w.t.Now() + 1e9} {
		a, aok := w.t.Calendar(at)
		b, bok := w.m.Calendar(at)
		if a != b || aok != bok {
			return fmt.Errorf("calendar at %d: %d %v, the model has %d %v", at, a, aok, b, bok)
		}
	}
	return nil
}

// plainBytes checks that a level 1 table is encoded as version 1 encoded it.
func (w *world) plainBytes() error {
	for _, r := range w.snaps {
		r.s.Close()
	}
	w.snaps = nil
	data, err := snapshotBytes(w.t.Snapshot(), 10)
	if err != nil {
		return err
	}
	for _, r := range records(data) {
		if h := r.GetHeader(); h != nil && h.GetVersion() != w.m.level {
			return fmt.Errorf("the snapshot has version %d, the model has %d", h.GetVersion(), w.m.level)
		}
		if w.m.level == 1 && newer(r) {
			return fmt.Errorf("no version 2 feature was used, but the snapshot has %v", r)
		}
	}
	return nil
}

// newer reports whether a record has a field that version 1 lacks.
func newer(r *command.Record) bool {
	if r.GetHistory() != nil || r.GetBroken() != nil || len(r.GetHeader().GetCalendar()) > 0 || r.GetLock().GetAsk() != nil {
		return true
	}
	t := r.GetTrailer()
	if t.GetHistory()+t.GetBroken()+t.GetTasks() > 0 {
		return true
	}
	return slices.ContainsFunc(r.GetLock().GetHolders(), func(c *command.Claim) bool { return c.GetFirst() != nil || c.GetSet() != nil })
}
