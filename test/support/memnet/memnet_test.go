package memnet_test

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/memnet"
)

func dial(t *testing.T) (client, server net.Conn) {
	t.Helper()
	var network memnet.Network
	ln, err := network.Listen("localhost:0")
	if err != nil {
		t.Fatal(err)
	}
	if client, err = network.DialContext(t.Context(), "tcp", ln.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if server, err = ln.Accept(); err != nil {
		t.Fatal(err)
	}
	_ = ln.Close()
	if _, err := network.DialContext(t.Context(), "tcp", ln.Addr().String()); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("dialing a closed listener: got %v", err)
	}
	return client, server
}

func TestWriteBlocksUntilItsDeadlineIfThePeerDoesNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := dial(t)
		start := time.Now()
		_ = client.SetWriteDeadline(start.Add(time.Hour))
		n, err := client.Write(make([]byte, 1<<20))
		if !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(start) != time.Hour {
			t.Errorf("got %v after %v", err, time.Since(start))
		}
		_ = client.Close()
		if data, err := io.ReadAll(server); n == 0 || len(data) != n || err != nil {
			t.Errorf("wrote %d bytes, and read %d with %v", n, len(data), err)
		}
	})
}

func TestOnlyAFullCloseResetsTheWriter(t *testing.T) {
	client, server := dial(t)
	write := func() error { _, err := server.Write([]byte("x")); return err }
	_ = client.(*memnet.Conn).CloseWrite()
	if err := errors.Join(write(), write()); err != nil {
		t.Errorf("after a half-close: %v", err)
	}
	if _, err := io.ReadFull(client, make([]byte, 2)); err != nil {
		t.Fatal(err)
	}
	_ = client.Close()
	if first, second := write(), write(); first != nil || !errors.Is(second, syscall.EPIPE) {
		t.Errorf("after a close: got %v and %v, want success and EPIPE", first, second)
	}
}
