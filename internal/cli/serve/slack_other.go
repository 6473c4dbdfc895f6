//go:build !linux

package serve

// RaiseTimerSlack does nothing on this system, which has no timer slack.
func RaiseTimerSlack(func([]string) bool, []string) {}
