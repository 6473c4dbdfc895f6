package main

import (
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/alecthomas/kong"
)

// lockAnswer is what the server says of a lock.
type lockAnswer struct {
	Name        string         `json:"name"`
	Slots       uint32         `json:"slots"`
	Per         float64        `json:"per"` // seconds
	Taken       uint64         `json:"taken"`
	BlockedFor  float64        `json:"blocked_for"` // seconds
	Holders     []holderAnswer `json:"holders"`
	HolderCount int            `json:"holder_count"`
	Queue       []waiterAnswer `json:"queue"`
	QueueLength int            `json:"queue_length"`
	explanation
}

// holderAnswer is one holder.
type holderAnswer struct {
	whoAnswer
	permitsAnswer
	Metadata  string    `json:"metadata"`
	Mode      string    `json:"mode"`
	Token     uint64    `json:"token"`
	Since     time.Time `json:"since"`
	HeldFor   float64   `json:"held_for"`   // seconds
	ExpiresIn float64   `json:"expires_in"` // seconds
}

// since is when the hold began, with the date if that was on another day.
func (h *holderAnswer) since() string {
	return clockAt(h.Since, h.Since.Add(time.Duration(h.HeldFor*float64(time.Second))))
}

// waiterAnswer is one place in the queue.
type waiterAnswer struct {
	whoAnswer
	permitsAnswer
	Metadata string   `json:"metadata"`
	Mode     string   `json:"mode"`
	Position int      `json:"position"`
	Waited   float64  `json:"waited"`        // seconds
	Expected *float64 `json:"expected_wait"` // seconds
}

// showCmd shows one lock.
type showCmd struct {
	Name resource `arg:"" predictor:"lock" help:"Name of the lock."`
	keyFlags
	clientFlags
}

// AfterApply decides which of two flags counts.
func (*showCmd) AfterApply(ctx *kong.Context) error { return settleKeys(ctx) }

// Help shows an example.
func (*showCmd) Help() string {
	return `Shows who holds the lock, since when and why; which clients wait, and how long that may take; whether somebody has asked
the holder for the lock; and what the holder itself waits for. With your key, it also shows your own place. Keys are never shown.
A lock that nobody uses is free, even if it was never used before.

Examples:

    doubledutch show backups
    doubledutch show --key-file key backups
    doubledutch show --json backups`
}

// Run shows who holds the lock and who waits for it.
func (s *showCmd) Run(c *console) error {
	key, err := s.load(c.in)
	if err != nil {
		return err
	}
	var lock lockAnswer
	return s.show(c, request{Path: s.Name.path("locks"), Key: key}, &lock, func() error {
		if lock.HolderCount+lock.QueueLength == 0 {
			c.warnOfList(s.Name)
		}
		return printLock(c.out, &lock, key != "")
	})
}

// warnOfList says that an empty answer is about one lock, though its name looks like several.
func (c *console) warnOfList(name resource) {
	if names := name.list(); names != nil {
		_, _ = fmt.Fprintf(c.err, "doubledutch: %q counts as one name here; if you mean several locks, ask for each, such as %q\n", name, names[0])
	}
}

// printLock prints one lock: its state, its holders, its queue, and remarks. mine: the caller has sent a key.
func printLock(w io.Writer, l *lockAnswer, mine bool) error {
	t := newTable(w, 0, lastColumn)
	t.line(cell(l.Name) + ": " + l.state())
	if len(l.Holders) > 0 {
		t.line("")
		t.row("HOLDER", "MODE", "TOKEN", "SINCE", "HELD FOR", "EXPIRES IN", "METADATA")
	}
	for i := range l.Holders {
		h := &l.Holders[i]
		t.row(cell(h.who()), l.mode(h.Mode, &h.permitsAnswer), strconv.FormatUint(h.Token, 10), h.since(), ago(h.HeldFor), ago(h.ExpiresIn), cell(h.Metadata))
	}
	t.more(l.HolderCount - len(l.Holders))
	if len(l.Queue) > 0 {
		t.flush()
		t.line("")
		t.row("WAITER", "MODE", "PLACE", "WAITING FOR", "EXPECTED", "METADATA")
	}
	for _, q := range l.Queue {
		t.row(cell(q.who()), l.mode(q.Mode, &q.permitsAnswer), strconv.Itoa(q.Position), ago(q.Waited), about(q.Expected), cell(q.Metadata))
	}
	t.more(l.QueueLength - len(l.Queue))
	t.flush()
	for i, text := range l.sentences(mine) {
		if i == 0 {
			t.line("")
		}
		t.line(printable(text))
	}
	return t.done()
}

// mode is how a holder has the lock, or a waiter wants it.
func (l *lockAnswer) mode(mode string, p *permitsAnswer) string {
	if l.Slots > 0 {
		return p.String()
	}
	return cell(mode)
}

// state says in a few words how the lock stands.
func (l *lockAnswer) state() string {
	switch {
	case l.Slots > 0:
		return fmt.Sprintf("%d of %d slots%s taken, %d waiting", l.taken(), l.Slots, perText(l.Per), l.QueueLength)
	case l.HolderCount > 0:
		return fmt.Sprintf("held, %d waiting", l.QueueLength)
	case l.BlockedFor > 0:
		return fmt.Sprintf("blocked for %s after an expiry or a break, %d waiting", ago(l.BlockedFor), l.QueueLength)
	default:
		return "free"
	}
}
