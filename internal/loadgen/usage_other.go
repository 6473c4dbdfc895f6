//go:build !unix

package loadgen

import "time"

// ownCPU returns 0, because this platform has no getrusage.
func ownCPU() time.Duration { return 0 }
