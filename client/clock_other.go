//go:build !linux && !darwin

package client

import "time"

// suspended is unknown on this system. If its monotonic clock stops during a suspend, a lease appears
// valid for too long afterwards; only the fencing token protects against that.
func suspended() time.Duration { return 0 }
