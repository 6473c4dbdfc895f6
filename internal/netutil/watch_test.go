package netutil

import (
	"errors"
	"net"
	"testing"
	"time"
)

// patience bounds what only something that hangs will miss.
const patience = time.Minute

// TestHangupBeforeTheWatch: a connection whose client has gone before anybody watched it is told of at once, and one that this side
// has closed, too.
func TestHangupBeforeTheWatch(t *testing.T) {
	if !SeesHangups {
		t.Skip("this system does not tell")
	}
	for _, byUs := range []bool{false, true} {
		client, server := connected(t)
		if byUs {
			_ = server.Close()
		} else {
			_ = client.Close()
		}
		told := make(chan struct{})
		name := Watch(Raw(server), func() { close(told) })
		receive(t, told)
		Forget(Raw(server), name)
	}
}

// TestForgottenWatch: what was watched and is not any more is not told of, and the connection can be watched again.
func TestForgottenWatch(t *testing.T) {
	client, server := connected(t)
	Forget(Raw(server), Watch(Raw(server), func() { t.Error("the watch was forgotten") }))
	told := make(chan struct{})
	name := Watch(Raw(server), func() { close(told) })
	defer Forget(Raw(server), name)
	_ = client.Close()
	receive(t, told)
}

// connected returns the two ends of a connection.
func connected(t *testing.T) (client, server net.Conn) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if client, err = net.Dial("tcp", ln.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if server, err = ln.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = errors.Join(client.Close(), server.Close(), ln.Close()) })
	return client, server
}

func receive(t *testing.T, c <-chan struct{}) {
	t.Helper()
	select {
	case <-c:
	case <-time.After(patience):
		t.Fatal("nobody noticed that the client hung up")
	}
}
