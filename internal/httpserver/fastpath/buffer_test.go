package fastpath

import (
	"bytes"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// freeBuffer clears the buffer only up to end, so nothing may remain beyond it.
func TestReadRestLeavesNothingBeyondTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const handled = "DELETE /v1/locks/a HTTP/1.1\r\nHost: h\r\nLock-Key: secret\r\n\r\n"
		client, server := net.Pipe()
		defer func() { _ = client.Close() }()
		go func() { _, _ = io.WriteString(client, "T /") }()

		c := &conn{nc: server, buf: new(buffer), start: len(handled)}
		c.end = copy(c.buf[:], handled+"GE")
		if err := c.readRest(time.Now().Add(restTimeout)); err != nil {
			t.Fatal(err)
		}

		if got := string(c.buf[c.start:c.end]); got != "GET /" {
			t.Errorf("the unread data is %q", got)
		}
		if left := bytes.Trim(c.buf[c.end:], "\x00"); len(left) > 0 {
			t.Errorf("the buffer still has %q", left)
		}
	})
}
