package auth

import (
	"fmt"
	"strconv"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
)

// CheckHeadStart returns CodeForbidden if headStart exceeds the max_head_start of the caller's
// access token.
func (a *Authenticator) CheckHeadStart(caller Caller, headStart time.Duration) error {
	if caller.credential == nil || headStart <= 0 {
		return nil
	}

	index := a.currentIndex()
	if index == nil {
		return errNotReady
	}
	principal := index.current(caller.credential)
	switch {
	case principal == nil:
		return errUnknownSecret
	case principal.token.MaxHeadStart == nil || headStart <= time.Duration(principal.token.GetMaxHeadStart()):
		return nil
	}

	seconds := func(d time.Duration) string { return strconv.FormatFloat(d.Seconds(), 'f', -1, 64) }
	return apierr.New(apierr.CodeForbidden, fmt.Sprintf(
		"Permission denied: access token %q allows a head start of at most %s seconds (max_head_start), and the request asks for %s.",
		principal.token.GetName(), seconds(time.Duration(principal.token.GetMaxHeadStart())), seconds(headStart)))
}
