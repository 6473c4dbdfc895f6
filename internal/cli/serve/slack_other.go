//go:build !linux

package serve

// RaiseTimerSlack has nothing to do: other systems have no timer slack.
func RaiseTimerSlack(func([]string) bool, []string) {}
