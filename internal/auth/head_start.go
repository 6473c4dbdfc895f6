package auth

import (
	"fmt"
	"strconv"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
)

// CheckHeadStart returns CodeForbidden if d exceeds the max_head_start of the caller's access
// token.
func (a *Authenticator) CheckHeadStart(caller Caller, d time.Duration) error {
	if caller.credential == nil || d <= 0 {
		return nil
	}
	idx := a.currentIndex()
	if idx == nil {
		return errNotReady
	}
	p := idx.current(caller.credential.principal)
	switch {
	case p == nil:
		return errUnknownSecret
	case p.token.MaxHeadStart == nil || d <= time.Duration(p.token.GetMaxHeadStart()):
		return nil
	}
	seconds := func(d time.Duration) string { return strconv.FormatFloat(d.Seconds(), 'f', -1, 64) }
	return apierr.New(apierr.CodeForbidden, fmt.Sprintf(
		"Permission denied: access token %q allows a head start of at most %s seconds (max_head_start), and the request asks for %s.",
		p.token.GetName(), seconds(time.Duration(p.token.GetMaxHeadStart())), seconds(d)))
}
