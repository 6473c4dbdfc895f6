//go:build !unix

package fastpath

// firstRead waits for the next bytes of the connection.
func (c *conn) firstRead() error { return c.blockingRead() }
