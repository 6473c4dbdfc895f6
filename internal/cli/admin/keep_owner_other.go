//go:build !unix

package admin

// keepOwner does nothing on this system, where files inherit the permissions of their directory.
func keepOwner(string) (chown func(restored bool) error) { return func(bool) error { return nil } }
