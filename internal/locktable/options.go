package locktable

import (
	"cmp"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// This file is the only place in this package that knows the fields of Options. To add an acquire
// option, add it to grant.Options and to the Acquire and Claim messages, and handle it here.

// Options are the options of an acquire that stay with its claim.
type Options = grant.Options

// optionsMessage is a *command.Acquire or a *command.Claim.
type optionsMessage interface {
	GetLockDelay() int64
	GetHeadStart() int64
}

// optionsOf reads the options from a command or a snapshot record.
func optionsOf(m optionsMessage) Options {
	return Options{LockDelay: time.Duration(m.GetLockDelay()), HeadStart: time.Duration(m.GetHeadStart())}
}

// putOptions writes o to a snapshot record.
func putOptions(r *command.Claim, o Options) {
	r.LockDelay, r.HeadStart = int64(o.LockDelay), int64(o.HeadStart)
}

// checkOptions validates the options of an acquire.
func checkOptions(s *command.Settings, o Options) error {
	return cmp.Or(
		checkDuration("the lock delay", o.LockDelay, 0, s.GetMaxLockDelay()),
		checkDuration("the head start", o.HeadStart, 0, int64(MaxHeadStart)),
	)
}
