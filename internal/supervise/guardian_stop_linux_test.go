package supervise

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

func TestIgnoredSignalCountsOnlyIfItStaysBlocked(t *testing.T) {
	const hangup = 1 << (unix.SIGHUP - 1)
	var (
		blocking = process{pid: 1, ignored: hangup, blocked: hangup}
		exited   = process{pid: 1, ignored: hangup, state: 'Z'} // for which the kernel is not asked
		handling = process{pid: 2}

		otherBlocking = process{pid: 2, ignored: hangup, blocked: hangup}
		otherExited   = process{pid: 2, ignored: hangup, state: 'Z'}
	)

	for name, test := range map[string]struct {
		first, later []process
		firstFor     time.Duration
		want         bool
	}{
		"blocked briefly":           {[]process{blocking}, []process{exited}, 0, true},
		"blocked on a busy machine": {[]process{blocking}, []process{exited}, 500 * time.Millisecond, true},
		"blocked for good":          {[]process{blocking}, []process{blocking}, 0, false},
		"blocked in turns":          {[]process{blocking, otherExited}, []process{exited, otherBlocking}, 0, true},
		"blocked, then reaped":      {[]process{blocking, otherExited}, []process{otherExited}, 0, true},
		"one of two blocked":        {[]process{blocking, otherBlocking}, []process{exited, otherBlocking}, 0, false},
		"new handler":               {[]process{blocking}, []process{exited, handling}, 0, false},
		"earlier handler":           {[]process{handling}, []process{exited}, 0, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			list := func() ([]process, error) {
				if time.Since(began) <= test.firstFor {
					return test.first, nil
				}
				return test.later, nil
			}
			read := func(pid int) (process, error) {
				all, _ := list()
				for _, proc := range all {
					if proc.pid == pid {
						return proc, nil
					}
				}
				return process{}, os.ErrNotExist
			}

			if got := allDiscard(list, read, forkWait, func(process) unix.Signal { return unix.SIGHUP }); got != test.want {
				t.Errorf("%s: got %v, want %v", name, got, test.want)
			}
		})
	}
}
