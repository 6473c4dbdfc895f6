//go:build !unix

package serve

// owners knows no users here.
func owners(string) (owner, me uint32, ok bool) { return 0, 0, false }
