package locktable

import (
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// releaseRequest asks the holders of a lock to release it. Few locks have one, so it is kept in
// Table.asks instead of in the lock.
type releaseRequest struct {
	lock          *grant.Lock
	owner, reason string
	at, until     Time
	grant.HeapIndex
}

// Due implements grant.Timer.
func (r *releaseRequest) Due() Time { return r.until }

// TieBreak implements grant.Timer. The order in which requests expire does not matter.
func (r *releaseRequest) TieBreak() uint64 { return 0 }

func (r *releaseRequest) textBytes() uint64 { return uint64(len(r.owner) + len(r.reason)) }

// ask records a release request and emits its event.
func (t *Table) ask(cmd *command.Ask) Outcome {
	if err := CheckAsk(t.settings, cmd); err != nil {
		return invalid(err)
	}

	lock := t.grants.Lock(cmd.GetName())
	if lock == nil || lock.Holders().Len() == 0 {
		return Outcome{Code: NotHeld}
	}

	old := t.asks[lock]
	if old != nil && old.isRepeatedBy(cmd) {
		return Outcome{Code: Done, Holder: t.describeLock(lock)}
	}
	if rejection := t.checkTextSpace(len(cmd.GetOwner()) + len(cmd.GetReason())); rejection != nil {
		return *rejection
	}

	t.beforeChange(lock)
	t.dropAsk(lock)
	ask := &releaseRequest{
		lock:   lock,
		owner:  strings.Clone(cmd.GetOwner()),
		reason: strings.Clone(cmd.GetReason()),
		at:     t.Now(),
		until:  t.Now().Add(time.Duration(cmd.GetWithin())),
	}
	t.putAsk(ask)

	holder := lock.Holders().First()
	t.emit(Event{
		Kind:     EventAsked,
		Lock:     lock.Name(),
		Mode:     Mode(holder.Mode()),
		Slots:    lock.Size(),
		Token:    holder.Token(),
		Deadline: ask.until,
		By:       ask.owner,
		Reason:   ask.reason,
	})
	return Outcome{Code: Done, Holder: t.describeLock(lock)}
}

// isRepeatedBy reports whether cmd is a retry of r.
func (r *releaseRequest) isRepeatedBy(cmd *command.Ask) bool {
	return r.owner == cmd.GetOwner() && r.reason == cmd.GetReason() && r.until.Sub(r.at) == time.Duration(cmd.GetWithin())
}

func (t *Table) putAsk(ask *releaseRequest) {
	if t.asks == nil {
		t.asks = make(map[*grant.Lock]*releaseRequest)
	}
	t.asks[ask.lock] = ask
	t.textBytes += ask.textBytes()
	t.grants.Arm(ask)
}

// dropAsk removes the release request of the lock, if any. The caller must have called
// beforeChange.
func (t *Table) dropAsk(lock *grant.Lock) {
	if ask := t.asks[lock]; ask != nil {
		t.grants.Disarm(ask)
		t.textBytes -= ask.textBytes()
		delete(t.asks, lock)
	}
}

// askOf returns the release request of the lock, or nil.
func (t *Table) askOf(lock *grant.Lock) *AskInfo {
	ask := t.asks[lock]
	if ask == nil {
		return nil
	}
	return &AskInfo{Owner: ask.owner, Reason: ask.reason, At: ask.at, Until: ask.until}
}

// askOfHold returns the release request of the first lock of hold that has one, or nil.
func (t *Table) askOfHold(hold *grant.Claim) *AskInfo {
	if len(t.asks) == 0 {
		return nil
	}
	for member := range hold.Members() {
		if ask := t.askOf(member.Lock()); ask != nil {
			return ask
		}
	}
	return nil
}

// CheckAsk validates an Ask.
func CheckAsk(settings *command.Settings, cmd *command.Ask) error {
	if err := CheckName(settings, cmd.GetName()); err != nil {
		return err
	}
	within := time.Duration(cmd.GetWithin())
	if err := checkDuration("the time to release the lock", within, MinTTL, settings.GetMaxWait()); err != nil {
		return err
	}
	return checkReason(settings, cmd.GetOwner(), cmd.GetReason())
}

func (r *restorer) restoreAsk(lock *grant.Lock, record *command.AskRecord) error {
	if record == nil {
		return nil
	}
	if record.GetAt() < 0 || record.GetUntil() < record.GetAt() {
		return badSnapshot("a release request has an invalid time")
	}

	r.table.putAsk(&releaseRequest{
		lock:   lock,
		owner:  record.GetOwner(),
		reason: record.GetReason(),
		at:     Time(record.GetAt()),
		until:  Time(record.GetUntil()),
	})
	return nil
}
