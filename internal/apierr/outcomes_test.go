package apierr

import (
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

func TestHeldDetailNamesTheCause(t *testing.T) {
	for want, h := range map[string]*locktable.Holder{
		"is held by another client":                {Holders: 1},
		"is paused":                                {Paused: true, Slots: 3, Holders: 1},
		"blocks it for another 1.5 seconds":        {Deadline: locktable.Time(1500 * time.Millisecond)},
		"60 of 60 permits per 30 seconds are used": {Slots: 60, Taken: 60, Per: 30 * time.Second},
		"3 of its 4 permits in use, and the queue": {Slots: 4, Taken: 3, Holders: 2, Waiters: 1},
		"reserved for a waiter":                    {Waiters: 1},
		"is free now":                              {},
	} {
		got := HeldDetail("db", &locktable.Outcome{Code: locktable.Held, Holder: h})
		if !strings.HasPrefix(got, `Lock "db" `) || !strings.Contains(got, want) {
			t.Errorf("%+v: got %q, want it to name the lock and contain %q", h, got, want)
		}
	}
}

func TestEveryRejectionHasAMessage(t *testing.T) {
	for outcome, code := range OutcomeCodes() {
		if e := From(FromOutcome(&locktable.Outcome{Code: outcome})); e.Code != code || !strings.HasSuffix(e.Detail, ".") {
			t.Errorf("%v: got %v, want code %s and a sentence", outcome, e, code)
		}
	}
}

func TestCauseFromTheLockTableReplacesTheGenericMessage(t *testing.T) {
	e := From(FromOutcome(&locktable.Outcome{Code: locktable.TooFewSlots, Slots: 2, Detail: "the limit was lowered to 2"}))
	if e.Detail != "The limit was lowered to 2." || e.Slots != 2 {
		t.Errorf("got %+v, want the lock table's message and 2 slots", e)
	}
}
