package delay

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// If the delays added up, the proxy would penalize a system that pipelines its messages.
func TestChunksAreInTransitTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sender, from := net.Pipe()
		to, receiver := net.Pipe()
		go relay(from, to, time.Minute, time.Sleep)
		start := time.Now()
		for _, chunk := range []string{"a", "b", "c"} {
			if _, err := io.WriteString(sender, chunk); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		_ = sender.Close()
		got, err := io.ReadAll(receiver)
		if took, want := time.Since(start), time.Minute+3*time.Second; string(got) != "abc" || err != nil || took != want {
			t.Errorf("got %q, %v after %v, want abc after %v", got, err, took, want)
		}
	})
}
