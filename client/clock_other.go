//go:build !linux

package client

import "time"

// suspended is unknown on this system. On macOS and Windows, a lease may therefore appear valid for
// too long after a suspend; only the fencing token protects against that.
func suspended() time.Duration { return 0 }
