package v1

import (
	"github.com/doubledutch-lock/doubledutch/internal/apierr"
)

// daytimeOfError returns the daytime for the times in an error.
func (s *Frontend) daytimeOfError(e *apierr.Error) *daytime {
	if e.Held == nil || e.Held.Holder == nil {
		return nil
	}
	day := s.daytimeSince(e.Held.Now, e.Held.Holder.Since)
	return &day
}

// appendBroken appends by whom and why a hold was broken, with a comma before each.
func appendBroken(b []byte, by *apierr.BrokenBy) []byte {
	if by == nil {
		return b
	}
	b = appendText(b, "by", by.By)
	return appendString(b, `,"reason":`, by.Reason)
}
