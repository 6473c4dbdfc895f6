package diagnostics

import (
	"sync"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// maxTroubled is how many locks a Recorder remembers.
const maxTroubled = 4096

// Recorder remembers what went wrong with which lock during the last hour, for at most 4,096 locks. Its methods may be called
// from any goroutine.
type Recorder struct {
	now func() time.Time

	mu    sync.Mutex // guards what follows
	locks map[string]*record
	full  int64 // the period in which there was nothing to forget for another lock
}

// record is what is remembered of one lock.
type record struct {
	lost, deadlocks, polls window
	newest                 int64 // the period of the last trouble
	trouble                Trouble
}

// Trouble is what went wrong with one lock during the last hour.
type Trouble struct {
	// Leases that expired, deadlocks that were refused, and acquires that were refused because their client did not want to wait.
	Lost, Deadlocks, Polls int
	// The newest lost lease: its owner, its lifetime, and how long the lock was held.
	LostOwner        string
	LostTTL, LostFor time.Duration
	// The newest deadlock: who waits for whom, from the refused client back to itself.
	Cycle []locktable.Wait
	// Who asked last without waiting.
	PollOwner string
}

// NewRecorder returns an empty Recorder that reads the time from now.
func NewRecorder(now func() time.Time) *Recorder {
	return &Recorder{now: now, locks: make(map[string]*record)}
}

// Applied records what went wrong in one log entry. It is fast if nothing did.
func (r *Recorder) Applied(cmds []*command.Command, out []locktable.Outcome, events []locktable.Event) {
	for i := range out {
		if code := out[i].Code; i < len(cmds) && (code == locktable.Held || code == locktable.Deadlock) {
			if a := cmds[i].GetAcquire(); a != nil {
				r.refused(a, &out[i])
			}
		}
	}
	for i := range events {
		if events[i].Kind == locktable.EventExpired {
			r.expired(&events[i])
		}
	}
}

func (r *Recorder) refused(a *command.Acquire, out *locktable.Outcome) {
	name := a.GetName()
	if name == "" && len(a.GetSet()) > 0 {
		name = a.GetSet()[0].GetName()
	}
	r.update(name, func(rec *record, period int64) {
		if out.Code == locktable.Held {
			rec.polls.add(period)
			rec.trouble.PollOwner = a.GetOwner()
			return
		}
		rec.deadlocks.add(period)
		if out.Cycle != nil {
			rec.trouble.Cycle = out.Cycle.Waits
		}
	})
}

func (r *Recorder) expired(e *locktable.Event) {
	r.update(e.Lock, func(rec *record, period int64) {
		rec.lost.add(period)
		rec.trouble.LostOwner, rec.trouble.LostTTL, rec.trouble.LostFor = e.Owner, e.TTL, e.HeldFor
	})
}

func (r *Recorder) update(name string, what func(rec *record, period int64)) {
	period := periodOf(r.now())
	r.mu.Lock()
	defer r.mu.Unlock()
	rec := r.locks[name]
	if rec == nil {
		if len(r.locks) >= maxTroubled && !r.makeRoomLocked(period) {
			return
		}
		rec = &record{}
		r.locks[name] = rec
	}
	rec.newest = period
	what(rec, period)
}

// makeRoomLocked forgets the locks whose last trouble is the longest ago, and tells whether there were any. If all had trouble in the
// present period, it does not search again until the next one, so that a flood of names costs little.
func (r *Recorder) makeRoomLocked(period int64) bool {
	if r.full == period {
		return false
	}
	oldest := period
	for _, rec := range r.locks {
		oldest = min(oldest, rec.newest)
	}
	if oldest == period {
		r.full = period
		return false
	}
	for name, rec := range r.locks {
		if rec.newest == oldest {
			delete(r.locks, name)
		}
	}
	return true
}

// Trouble returns what went wrong with a lock during the last hour.
func (r *Recorder) Trouble(name string) Trouble {
	period := periodOf(r.now())
	r.mu.Lock()
	defer r.mu.Unlock()
	if rec := r.locks[name]; rec != nil {
		return rec.at(period)
	}
	return Trouble{}
}

// Each calls f for every lock with trouble during the last hour, in no order.
func (r *Recorder) Each(f func(name string, t Trouble)) {
	period := periodOf(r.now())
	r.mu.Lock()
	found := make(map[string]Trouble, len(r.locks))
	for name, rec := range r.locks {
		if t := rec.at(period); t.Lost+t.Deadlocks+t.Polls > 0 {
			found[name] = t
		} else {
			delete(r.locks, name)
		}
	}
	r.mu.Unlock()
	for name, t := range found {
		f(name, t)
	}
}

func (rec *record) at(period int64) Trouble {
	t := rec.trouble
	t.Lost, t.Deadlocks, t.Polls = rec.lost.sum(period), rec.deadlocks.sum(period), rec.polls.sum(period)
	return t
}

// periods is how many pieces the last hour has.
const (
	periods = 12
	period  = time.Hour / periods
)

func periodOf(t time.Time) int64 { return t.UnixNano() / int64(period) }

// window counts what happened during the last hour, to five minutes.
type window struct {
	counts [periods]int
	newest int64 // the period that was counted last
}

func (w *window) add(period int64) {
	w.forget(period)
	w.counts[period%periods]++
}

func (w *window) sum(period int64) (n int) {
	w.forget(period)
	for _, c := range w.counts {
		n += c
	}
	return n
}

// forget clears the periods that have begun since the last call.
func (w *window) forget(period int64) {
	for p := max(w.newest+1, period-periods+1); p <= period; p++ {
		w.counts[p%periods] = 0
	}
	w.newest = max(w.newest, period)
}
