package locks

import (
	"strconv"
	"strings"

	dd "github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// PermitVariable tells a command which slots of the lock it has.
const PermitVariable = "DOUBLEDUTCH_PERMIT"

// permitsResponse is what the server says about the slots of a holder or waiter.
type permitsResponse struct {
	Take    uint32 `json:"take"` // 0: one
	Permits []int  `json:"permits"`
}

// String is "slot 3", "slots 1, 2", or, where the numbers are not known, "a slot" or "5 slots".
func (p *permitsResponse) String() string {
	switch {
	case len(p.Permits) == 1:
		return "slot " + numbers(p.Permits)
	case len(p.Permits) > 1 && len(p.Permits) <= 8:
		return "slots " + strings.ReplaceAll(numbers(p.Permits), ",", ", ")
	case p.Take > 1:
		return strconv.FormatUint(uint64(p.Take), 10) + " slots"
	}
	return "a slot"
}

// taken is how many slots are taken. Older servers only say how many clients hold the lock, which is the same for them.
func (l *lockResponse) taken() uint64 {
	if l.Per > 0 {
		return l.Taken
	}
	return max(l.Taken, uint64(l.HolderCount))
}

// perText says after how many seconds the slots of a lock come back, if it is a rate: " per 1h".
func perText(seconds float64) string {
	if seconds == 0 {
		return ""
	}
	return " per " + strings.NewReplacer("m00s", "m", "h00m", "h", "d0h", "d").Replace(cmdutil.FormatSeconds(seconds))
}

// PermitText is the value of permitVariable: the numbers, separated by commas. It is empty for a set, whose locks have their own.
func PermitText(l *dd.Lease) string {
	if len(l.Names()) > 1 {
		return ""
	}
	return numbers(l.Permits())
}

// numbers lists them, separated by commas.
func numbers(list []int) string {
	texts := make([]string, len(list))
	for i, n := range list {
		texts[i] = strconv.Itoa(n)
	}
	return strings.Join(texts, ",")
}
