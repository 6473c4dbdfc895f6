package v1

import (
	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// wallClockOfError returns the clock for the timestamps in an error, or nil if it has none.
func (s *Frontend) wallClockOfError(e *apierr.Error) *wallClock {
	if e.Held == nil || e.Held.Holder == nil {
		return nil
	}
	clock := s.wallClockSince(e.Held.Now, e.Held.Holder.Since)
	return &clock
}

// appendBroken appends the operator and the reason of a force-release.
func appendBroken(b []byte, by *apierr.BrokenBy) []byte {
	if by == nil {
		return b
	}
	b = appendText(b, "by", by.By)
	return appendString(b, `,"reason":`, by.Reason)
}

var problemType = []string{"application/problem+json"}

// Problem formats an error as an RFC 9457 problem document.
func (s *Frontend) Problem(b []byte, e *apierr.Error) (body []byte, contentType []string) {
	return append(appendProblem(b, e, s.wallClockOfError(e)), '\n'), problemType
}

func appendProblem(b []byte, e *apierr.Error, clock *wallClock) []byte {
	status, title := httpserver.Status(e.Code)
	b = append(append(b, `{"type":"urn:doubledutch:problem:`...), e.Code...)
	b = appendString(b, `","title":`, title)
	b = appendNumber(b, `,"status":`, status)
	b = appendString(b, `,"detail":`, e.Detail)
	b = appendString(b, `,"code":`, string(e.Code))
	b = appendText(b, "field", e.Field)
	if e.Slots > 0 {
		b = appendSlots(b, e.Slots, e.Per)
	}
	b = appendText(b, "name", e.HeldName)
	b = appendBroken(b, e.Broken)
	if e.UsageRecorded {
		b = append(b, `,"usage_recorded":true`...)
	}
	if e.Held != nil {
		b = appendHeldBy(b, e.Held, clock)
	}
	if e.Cycle != nil {
		b = appendList(b, `,"cycle":`, e.Cycle.Waits, appendWait)
	}
	if e.Task != nil && e.Task.Status != 0 {
		b = appendTaskBriefly(b, e.Task)
	}
	return append(b, '}')
}

// appendHeldBy appends the state of a lock that could not be acquired.
func appendHeldBy(b []byte, out *locktable.Outcome, clock *wallClock) []byte {
	h := out.Holder
	if h == nil {
		return b
	}
	switch {
	case h.Holders > 0:
		b = appendFirstHolder(b, out, clock)
	case apierr.BlockedFor(out) > 0:
		b = appendMillis(b, `,"blocked_for":`, apierr.BlockedFor(out))
	}
	b = appendBlocker(b, out.BlockedBy, out.Now)
	b = appendUsage(b, h.Slots, h.Per, h.Taken, h.Paused)
	b = appendNumber(b, `,"holder_count":`, h.Holders)
	b = appendNumber(b, `,"queue_length":`, h.Waiters)
	b = appendMillis(b, `,"waited":`, out.Waited)
	return appendExpected(b, out.Expected, out.BlockedBy)
}

// appendFirstHolder appends the "holder" field.
func appendFirstHolder(b []byte, out *locktable.Outcome, clock *wallClock) []byte {
	h := out.Holder
	b = append(b, `,"holder":{`...)
	b = appendHeld(appendOwner(b, h.Owner, h.Metadata), h.Mode, h.Token, h.Since, out.Now, clock)
	b = appendMillis(b, `,"expires_in":`, h.Deadline.Sub(out.Now))
	return append(b, '}')
}
