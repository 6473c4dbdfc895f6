package locks

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// permitsResponse describes the permits of a holder or a waiter.
type permitsResponse struct {
	Take    uint32 `json:"take"` // the server omits a weight of 1
	Permits []int  `json:"permits"`
}

// String returns "permit 3" or "permits 1, 2", or a count such as "5 permits" if the numbers are
// unknown or too many to list.
func (p *permitsResponse) String() string {
	switch {
	case len(p.Permits) == 1:
		return "permit " + JoinNumbers(p.Permits)
	case len(p.Permits) > 1 && len(p.Permits) <= 8:
		return "permits " + strings.ReplaceAll(JoinNumbers(p.Permits), ",", ", ")
	}
	return cmdutil.Plural(max(1, p.Take), "permit")
}

// modeCell returns the MODE cell of a lease or waiter: its permits if its lock has any, or else mode.
func (p *permitsResponse) modeCell(mode string, hasPermits bool) string {
	if hasPermits {
		return p.String()
	}
	return cmdutil.Cell(mode)
}

// hasPermits reports whether the lock is a semaphore or a rate limit.
func (l *lockResponse) hasPermits() bool { return l.Slots > 0 || l.Limited }

// paused reports whether an operator has set the limit to 0.
func (l *lockResponse) paused() bool { return l.Limited && l.Slots == 0 }

// taken returns the number of permits in use. Servers from before weighted requests report only the
// number of holders.
func (l *lockResponse) taken() uint64 {
	if l.Per > 0 {
		return l.Taken
	}
	return max(l.Taken, uint64(l.HolderCount))
}

// usage returns text such as "3 of 60 permits per 1m taken".
func (l *lockResponse) usage() string {
	return fmt.Sprintf("%d of %s%s taken", l.taken(), cmdutil.Plural(l.Slots, "permit"), windowText(l.Per))
}

// windowText returns text such as " per 1h" for the window of a rate limit, or "" for no window.
func windowText(seconds float64) string {
	if seconds == 0 {
		return ""
	}
	return " per " + strings.NewReplacer("m00s", "m", "h00m", "h", "d0h", "d").Replace(cmdutil.FormatSeconds(seconds))
}

// JoinNumbers returns the numbers separated by commas.
func JoinNumbers(numbers []int) string {
	texts := make([]string, len(numbers))
	for i, n := range numbers {
		texts[i] = strconv.Itoa(n)
	}
	return strings.Join(texts, ",")
}

// ownWeight returns the number of permits that the caller's lease has taken. known is false if the
// caller holds no lease, or is not among the holders that the server has listed.
func (l *lockResponse) ownWeight() (weight uint64, known bool) {
	for i := range l.Holders {
		if h := &l.Holders[i]; l.Hold != nil && h.Token == l.Hold.Token {
			return uint64(max(1, h.Take)), true
		}
	}
	return 1, false
}
