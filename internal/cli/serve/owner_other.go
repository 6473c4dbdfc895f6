//go:build !unix

package serve

// owners is not supported on this system.
func owners(string) (owner, me uint32, ok bool) { return 0, 0, false }
