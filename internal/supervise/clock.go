package supervise

import (
	"fmt"
	"time"
)

// instant is a reading of the boot clock, in nanoseconds. All processes share that clock, and it
// keeps running while the system is suspended.
type instant int64

func (i instant) add(d time.Duration) instant { return i + instant(d) }

// String formats the instant in seconds, like /proc/uptime, and always with 20 characters.
func (i instant) String() string {
	return fmt.Sprintf("%010d.%09d", i/1e9, i%1e9)
}
