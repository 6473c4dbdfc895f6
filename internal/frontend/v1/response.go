package v1

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

func appendGrant(b []byte, a *command.Acquire, out *locktable.Outcome) []byte {
	b = appendString(b, `{"name":`, a.GetName())
	b = appendString(b, `,"key":`, a.GetKey())
	b = appendNumber(b, `,"token":`, out.Token)
	b = appendLease(b, out)
	b = appendTree(b, a.GetTree())
	b = appendPermits(appendKind(b, a.GetMode(), slotsIn(a, out), out.Permits.Per), out.Permits)
	b = appendMillis(b, `,"waited":`, out.Waited)
	return append(b, '}')
}

// appendWaiting appends the response to a long poll that ended without a grant.
func appendWaiting(b []byte, a *command.Acquire, out *locktable.Outcome) []byte {
	if len(a.GetSet()) > 0 {
		b = appendSetNames(b, `{"names":`, a.GetSet(), locktable.SetNumbers{}, nil)
	} else {
		b = appendTree(appendString(b, `{"name":`, a.GetName()), a.GetTree())
	}
	b = appendString(b, `,"key":`, a.GetKey())
	b = appendNumber(b, `,"waiting":true,"position":`, out.Position)
	b = appendNumber(b, `,"queue_length":`, out.Holder.Waiters)
	b = appendHeadStart(b, out.HeadStart)
	b = appendBlocker(b, out.BlockedBy, out.Now)
	b = appendExpected(b, out.Expected, out.BlockedBy)
	b = appendMillis(b, `,"waited":`, out.Waited)
	return append(appendGrace(b, out), '}')
}

// appendHeadStart appends the head start that applies to a waiter, if there is one.
func appendHeadStart(b []byte, d time.Duration) []byte {
	if d == 0 {
		return b
	}
	return appendSeconds(b, `,"head_start":`, d)
}

// appendGrace appends how long the queue position is kept without another request.
func appendGrace(b []byte, out *locktable.Outcome) []byte {
	return appendMillis(b, `,"keeps_place_for":`, out.Deadline.Sub(out.Now))
}

// appendLease appends ttl and expires_in.
func appendLease(b []byte, out *locktable.Outcome) []byte {
	b = appendSeconds(b, `,"ttl":`, out.TTL)
	return appendMillis(b, `,"expires_in":`, out.Deadline.Sub(out.Now))
}

// appendKind appends the mode and, for a semaphore or rate limit, its size and window.
func appendKind(b []byte, m locktable.Mode, slots uint32, per time.Duration) []byte {
	b = appendString(b, `,"mode":`, modeName(m))
	if slots > 0 {
		b = appendSlots(b, slots, per)
	}
	return b
}

func modeName(m locktable.Mode) string {
	if m == locktable.Shared {
		return "shared"
	}
	return "exclusive"
}

// appendOwner appends the identity, owner and metadata that are not empty. Each is followed by a
// comma, not preceded by one.
func appendOwner(b []byte, owner, metadata string) []byte {
	identity, owner := locktable.SplitOwner(owner)
	for _, f := range [...]struct{ name, text string }{{`"identity":`, identity}, {`"owner":`, owner}, {`"metadata":`, metadata}} {
		if f.text != "" {
			b = append(appendString(b, f.name, f.text), ',')
		}
	}
	return b
}

// appendSince appends the start time, without a leading comma.
func appendSince(b []byte, since locktable.Time, clock *wallClock) []byte {
	return appendWallTime(b, `"since":`, since, clock)
}

func appendLock(b []byte, l *locktable.LockInfo, clock *wallClock) []byte {
	b = appendString(b, `{"name":`, l.Name)
	b = appendBool(b, `,"held":`, l.NumHolders > 0)
	b = appendTree(b, l.Tree)
	if l.Election {
		b = append(b, `,"election":true`...)
	}
	b = appendUsage(b, l.Slots, l.Per, l.Taken, l.Paused)
	if l.Limited {
		b = append(b, `,"limited":true`...)
	}
	b = appendText(b, "charged_to", l.ChargedTo)
	b = appendHolders(b, l, clock)
	b = appendQueue(b, l, clock)
	if l.Blocking > 0 {
		b = appendNumber(b, `,"blocking":`, l.Blocking)
	}
	if l.BlockedUntil > clock.now {
		b = appendMillis(b, `,"blocked_for":`, l.BlockedUntil.Sub(clock.now))
	}
	b = appendBlocker(b, l.BlockedBy, clock.now)
	b = appendExpected(b, l.Expected, l.BlockedBy)
	b = appendAsked(b, l.Ask, clock)
	return append(b, '}')
}

func appendHolders(b []byte, l *locktable.LockInfo, clock *wallClock) []byte {
	b = appendNumber(b, `,"holder_count":`, l.NumHolders)
	return appendList(b, `,"holders":`, l.Holders, func(b []byte, h *locktable.HolderInfo) []byte { return appendHolder(b, h, clock) })
}

// appendHeld appends the mode, fencing token and age of a lease, without a leading comma.
func appendHeld(b []byte, mode locktable.Mode, token uint64, since, now locktable.Time, clock *wallClock) []byte {
	b = appendString(b, `"mode":`, modeName(mode))
	b = appendNumber(b, `,"token":`, token)
	b = append(b, ',')
	b = appendSince(b, since, clock)
	return appendMillis(b, `,"held_for":`, now.Sub(since))
}

func appendHolder(b []byte, h *locktable.HolderInfo, clock *wallClock) []byte {
	b = append(b, '{')
	b = appendHeld(appendOwner(b, h.Owner, h.Metadata), h.Mode, h.Token, h.Since, clock.now, clock)
	b = appendSeconds(b, `,"ttl":`, h.TTL)
	b = appendMillis(b, `,"expires_in":`, h.Deadline.Sub(clock.now))
	b = appendBool(b, `,"renewed":`, h.LastRenewal() > h.Since)
	b = appendMillis(b, `,"renewed_ago":`, clock.now.Sub(h.LastRenewal()))
	return append(appendSetSize(appendPermits(b, h.Permits), h.Set), '}')
}

func appendQueue(b []byte, l *locktable.LockInfo, clock *wallClock) []byte {
	b = appendNumber(b, `,"queue_length":`, l.NumWaiters)
	return appendList(b, `,"queue":`, l.Waiters, func(b []byte, w *locktable.WaiterInfo) []byte { return appendWaiter(b, w, clock) })
}

func appendWaiter(b []byte, w *locktable.WaiterInfo, clock *wallClock) []byte {
	b = appendOwner(append(b, '{'), w.Owner, w.Metadata)
	b = appendString(b, `"mode":`, modeName(w.Mode))
	b = appendNumber(b, `,"position":`, w.Position)
	b = appendSince(append(b, ','), w.Since, clock)
	b = appendMillis(b, `,"waited":`, clock.now.Sub(w.Since))
	if w.WaitUntil != locktable.Never {
		b = appendMillis(b, `,"gives_up_in":`, w.WaitUntil.Sub(clock.now))
	}
	b = appendPermits(b, w.Permits)
	b = appendHeadStart(b, w.HeadStart)
	b = appendBlocker(b, w.BlockedBy, clock.now)
	b = appendExpected(b, w.Expected, w.BlockedBy)
	return append(appendNeeded(appendSetSize(b, w.Set), w.Needed), '}')
}

// appendSetSize appends the number of locks of a multi-lock lease or waiter.
func appendSetSize(b []byte, n int) []byte {
	if n < 2 {
		return b
	}
	return appendNumber(b, `,"set":`, n)
}

// appendNeeded appends how many locks a pool waiter needs.
func appendNeeded(b []byte, n int) []byte {
	if n == 0 {
		return b
	}
	return appendNumber(b, `,"count":`, n)
}

func appendSession(b []byte, id string, info *locktable.SessionInfo, clock *wallClock) []byte {
	b = appendString(b, `{"id":`, id)
	b = append(b, ',')
	b = appendOwner(b, info.Owner, info.Metadata)
	b = appendSince(b, info.Opened, clock)
	b = appendSeconds(b, `,"ttl":`, info.TTL)
	b = appendMillis(b, `,"expires_in":`, info.Deadline.Sub(clock.now))
	b = appendNumber(b, `,"key_count":`, info.NumKeys)
	b = appendList(b, `,"locks":`, info.Keys, func(b []byte, k *locktable.KeyInfo) []byte { return appendSessionKey(b, k, clock) })
	return append(b, '}')
}

func appendSessionKey(b []byte, k *locktable.KeyInfo, clock *wallClock) []byte {
	b = appendString(b, `{"name":`, k.Lock)
	b = appendBool(b, `,"held":`, k.Held)
	if len(k.Names) > 0 {
		b = appendNeeded(appendNames(b, `,"names":`, k), k.Needed)
	}
	if k.Task {
		b = append(b, `,"task":true`...)
	} else {
		b = appendTree(appendKind(b, k.Mode, k.Slots, k.Permits.Per), k.Tree)
		if len(k.Names) == 0 { // the permits of a multi-lock lease are per lock
			b = appendPermits(b, k.Permits)
		}
	}
	if k.Held {
		b = appendNumber(b, `,"token":`, k.Token)
	} else {
		b = appendNumber(b, `,"position":`, k.Position)
		b = appendHeadStart(b, k.HeadStart)
		b = appendBlocker(b, k.BlockedBy, clock.now)
	}
	b = append(b, ',')
	b = appendSince(b, k.Since, clock)
	b = appendExpected(b, k.Expected, k.BlockedBy)
	b = appendAsked(b, k.Ask, clock)
	return append(b, '}')
}
