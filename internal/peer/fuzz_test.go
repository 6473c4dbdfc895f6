package peer

import (
	"net"
	"testing"
)

func FuzzFrameHead(f *testing.F) {
	f.Add([]byte{frameRequest, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 5})
	f.Add([]byte{frameFailure, 1, 2, 3, 4, 5, 6, 7, 8, 0xFF, 0, 0, 0})
	f.Fuzz(func(t *testing.T, b []byte) {
		var head, again [frameHead]byte
		copy(head[:], b)
		fr, size, err := parseFrameHead(&head)
		if err != nil {
			return
		}
		if size < 0 || size > MaxPayload {
			t.Fatalf("%d bytes", size)
		}
		fr.payload = make([]byte, size)
		if putFrameHead(&again, &fr); again != head {
			t.Errorf("% x becomes % x", head, again)
		}
	})
}

// FuzzCallStream feeds arbitrary bytes to the serving side and checks that no capacity is leaked.
func FuzzCallStream(f *testing.F) {
	f.Add([]byte{frameRequest, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 1, 'x', frameCancel, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0})
	f.Fuzz(func(t *testing.T, stream []byte) {
		local, remote := net.Pipe()
		p := newPeer(Config{Self: func() Identity { return ident("n2") }, Handle: echo})
		c := p.track(remote, false)
		c.establish(ident("n1"), Call)
		done := make(chan struct{})
		go func() { p.serve(c); close(done) }()
		go func() {
			_, _ = local.Write(stream)
			_ = local.Close()
		}()
		for buf := make([]byte, 4096); ; {
			if _, err := local.Read(buf); err != nil {
				break
			}
		}
		<-done
		p.cancel()
		if !p.handling.isFree(totalCalls, totalBytes) || len(p.conns) != 0 {
			t.Errorf("capacity or connections have leaked; %d connections are left", len(p.conns))
		}
	})
}
