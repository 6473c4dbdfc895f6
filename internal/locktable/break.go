package locktable

import (
	"errors"
	"strconv"
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// breakHolds forcibly ends the leases on a lock, up to a fencing token.
func (t *Table) breakHolds(b *command.Break) Outcome {
	if err := CheckBreak(t.settings, b); err != nil {
		return invalid(err)
	}
	l := t.grants.Lock(b.GetName())
	if l == nil {
		return Outcome{Code: NotHeld}
	}
	var broken []*grant.Claim
	for c := l.Holders().First(); c != nil; c = c.Next() {
		if c.Token() <= b.GetUpToToken() {
			broken = append(broken, c.Primary())
		}
	}
	if broken == nil {
		return Outcome{Code: NotHeld}
	}
	t.cause = &cause{by: strings.Clone(b.GetOwner()), reason: strings.Clone(b.GetReason())}
	t.grants.RemoveAll(broken, grant.Broken)
	t.cause = nil
	return Outcome{Code: Released, Released: len(broken)}
}

// notHeld returns the outcome for a key without a lease: NotHeld or Broken.
func (t *Table) notHeld(key string) Outcome { return t.unlessBroken(key, NotHeld) }

// unlessBroken returns Broken if the key is known to have been broken, and code otherwise.
func (t *Table) unlessBroken(key string, code Code) Outcome {
	if len(t.spent.broken.list) == 0 {
		return Outcome{Code: code}
	}
	k, ok := ParseKey(key)
	if !ok || t.grants.Find(k) != nil {
		return Outcome{Code: code}
	}
	if o := t.spent.broken.index[k]; o != nil {
		return Outcome{Code: Broken, Detail: o.detail()}
	}
	return Outcome{Code: code}
}

// Broken returns who broke the lease of k, and why. ok is false if it was not broken, or if that
// has been forgotten.
func (t *Table) Broken(k Key) (by, reason string, ok bool) {
	o := t.spent.broken.index[k]
	if o == nil || t.grants.Find(k) != nil {
		return "", "", false
	}
	return o.by, o.reason, true
}

// detail formats the operator and the reason.
func (o *cause) detail() string {
	by := "by an operator"
	if o.by != "" {
		by = "by " + DisplayOwner(o.by)
	}
	if o.reason == "" {
		return by
	}
	return by + ": " + o.reason
}

// brokenKeys records why leases were broken. Each broken key is also a spent key, and is forgotten
// no later. The list is only appended to and trimmed at the front, so a snapshot can read it
// concurrently.
type brokenKeys struct {
	index map[Key]*cause
	list  []brokenKey // oldest first
	text  uint64
}

type brokenKey struct {
	key Key
	at  Time
	*cause
}

func (b *brokenKeys) add(k Key, at Time, o *cause) {
	if b.index == nil {
		b.index = make(map[Key]*cause)
	}
	b.index[k] = o
	b.list = append(b.list, brokenKey{k, at, o})
	b.text += o.textBytes()
}

// forget drops the reason for k, which is the oldest spent key.
func (b *brokenKeys) forget(k Key) {
	if len(b.list) > 0 && b.list[0].key == k {
		b.drop()
	}
}

// shrink drops the oldest reasons until they take at most text bytes.
func (b *brokenKeys) shrink(text uint64) {
	for b.text > text {
		b.drop()
	}
}

func (b *brokenKeys) drop() {
	first := b.list[0]
	delete(b.index, first.key)
	b.text -= first.textBytes()
	if b.list = b.list[1:]; len(b.list) == 0 {
		*b = brokenKeys{}
	}
}

// CheckBreak validates a Break.
func CheckBreak(s *command.Settings, b *command.Break) error {
	if err := CheckName(s, b.GetName()); err != nil {
		return err
	}
	if b.GetUpToToken() == 0 {
		return errors.New("the fencing token up to which leases are broken is missing")
	}
	return checkReason(s, b.GetOwner(), b.GetReason())
}

// checkReason validates the author and the reason of a Break or an Ask.
func checkReason(s *command.Settings, owner, reason string) error {
	if err := checkOwner(s, owner, ""); err != nil {
		return err
	}
	if len(reason) > MaxResult(s) {
		return errors.New("the reason is longer than " + strconv.Itoa(MaxResult(s)) + " bytes")
	}
	return checkText("the reason", reason, true)
}

func (s *Snapshot) collectBroken(most int) {
	for len(s.collected) < most && len(s.broken) > 0 {
		b := s.broken[0]
		s.broken = s.broken[1:]
		s.collect(&command.Record{Kind: &command.Record_Broken{Broken: &command.BrokenRecord{
			Key: b.key.Reveal(), At: int64(b.at), By: b.by, Reason: b.reason,
		}}})
		s.trailer.Broken++
	}
}

func (r *restorer) restoreBroken(x *command.BrokenRecord) error {
	key, ok := ParseKey(x.GetKey())
	if !ok || r.table.spent.broken.index[key] != nil {
		return bad("a broken key is malformed or duplicated")
	}
	r.table.spent.broken.add(key, Time(x.GetAt()), r.causeOf(x.GetBy(), x.GetReason()))
	r.count.Broken++
	return nil
}

// causeOf returns a cause with the given strings. It reuses the previous one if they are equal,
// because leases that were broken together share one.
func (r *restorer) causeOf(by, reason string) *cause {
	if o := r.cause; o == nil || o.by != by || o.reason != reason {
		r.cause = &cause{by: by, reason: reason}
	}
	return r.cause
}
