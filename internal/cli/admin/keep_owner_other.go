//go:build !unix

package admin

// keepOwner has nothing to do: files belong to their directory's owner.
func keepOwner(string) (give func() error) { return func() error { return nil } }
