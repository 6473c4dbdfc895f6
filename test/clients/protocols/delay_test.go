//go:build linux && clients

package protocols

import (
	"net"
	"slices"
	"testing"
	"time"
)

// relayWithDelay forwards the connections to one address to another, until the test ends. Data
// arrives late by delay in each direction, at the full bandwidth.
func relayWithDelay(t *testing.T, from, to string, delay time.Duration) {
	t.Helper()
	listener, err := net.Listen("tcp", from)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			in, err := listener.Accept()
			if err != nil {
				return
			}
			out, err := net.Dial("tcp", to)
			if err != nil {
				_ = in.Close()
				continue
			}
			go copyWithDelay(out, in, delay)
			go copyWithDelay(in, out, delay)
		}
	}()
}

// copyWithDelay copies until src ends, and then closes dst.
func copyWithDelay(dst, src net.Conn, delay time.Duration) {
	type chunk struct {
		data []byte
		due  time.Time
	}
	chunks := make(chan chunk, 1024)
	go func() {
		defer close(chunks)
		buf := make([]byte, 32<<10)
		for {
			n, err := src.Read(buf)
			if err != nil {
				return
			}
			chunks <- chunk{slices.Clone(buf[:n]), time.Now().Add(delay)}
		}
	}()
	for c := range chunks {
		time.Sleep(time.Until(c.due))
		_, _ = dst.Write(c.data) // if dst has failed, the other direction closes src
	}
	_ = dst.Close()
}
