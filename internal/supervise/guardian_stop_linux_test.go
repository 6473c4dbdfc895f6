package supervise

import (
	"testing"
	"testing/synctest"

	"golang.org/x/sys/unix"
)

func TestIgnoredSignalCountsOnlyIfItStaysBlocked(t *testing.T) {
	const hangup = 1 << (unix.SIGHUP - 1)
	var (
		blocking = process{pid: 1, ignored: hangup, blocked: hangup}
		exited   = process{pid: 1, ignored: hangup, state: 'Z'} // for which the kernel is not asked
		handling = process{pid: 2}
	)

	for name, test := range map[string]struct {
		first, later []process
		want         bool
	}{
		"blocked briefly":  {[]process{blocking}, []process{exited}, true},
		"blocked for good": {[]process{blocking}, []process{blocking}, false},
		"new handler":      {[]process{blocking}, []process{exited, handling}, false},
		"earlier handler":  {[]process{handling}, []process{exited}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			next := test.first
			list := func() (all []process, _ error) {
				all, next = next, test.later
				return all, nil
			}

			if got := allDiscard(list, func(process) unix.Signal { return unix.SIGHUP }); got != test.want {
				t.Errorf("%s: got %v, want %v", name, got, test.want)
			}
		})
	}
}
