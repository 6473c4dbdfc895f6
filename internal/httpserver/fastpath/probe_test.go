package fastpath

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
)

func TestProbeIsTheFirstByteOfOneResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		go func() {
			conn := &plainConn{Conn: server}
			_ = conn.Probe()
			_ = conn.Probe()
			_, _ = io.WriteString(conn, "HTTP one, ")
			_, _ = io.WriteString(conn, "HTTP two")
			_ = conn.Close()
		}()

		if got, _ := io.ReadAll(client); string(got) != "HTTP one, HTTP two" {
			t.Errorf("the client got %q", got)
		}
	})
}
