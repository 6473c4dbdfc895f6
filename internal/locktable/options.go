package locktable

import (
	"cmp"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// This file is the only place in this package that encodes, decodes and validates Options. To add
// an acquire option, add it to grant.Options and to the Acquire and Claim messages, and handle it
// here.

// Options are the options of an acquire that stay with its claim.
type Options = grant.Options

// optionsMessage is a *command.Acquire or a *command.Claim.
type optionsMessage interface {
	GetLockDelay() int64
	GetHeadStart() int64
}

// optionsOf reads the options from a command or a snapshot record.
func optionsOf(message optionsMessage) Options {
	return Options{LockDelay: time.Duration(message.GetLockDelay()), HeadStart: time.Duration(message.GetHeadStart())}
}

// putOptions writes opts to a snapshot record.
func putOptions(record *command.Claim, opts Options) {
	record.LockDelay = int64(opts.LockDelay)
	record.HeadStart = int64(opts.HeadStart)
}

// checkOptions validates the options of an acquire.
func checkOptions(settings *command.Settings, opts Options) error {
	return cmp.Or(
		checkDuration("the lock delay", opts.LockDelay, 0, settings.GetMaxLockDelay()),
		checkDuration("the head start", opts.HeadStart, 0, int64(MaxHeadStart)),
	)
}
