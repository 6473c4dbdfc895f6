package clienttest

import (
	"net/http"
	"testing"

	"github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/client/ddtest"
)

// The client probes only with its own transport, so this test needs real sockets.
func TestProbeDoesNotUseUpAFault(t *testing.T) {
	s := ddtest.Start(t)
	c := must[*client.Client](t)(client.New([]string{s.URL()}, client.WithTryTimeout(hang)))
	defer func() { _ = c.Close() }()

	s.Next(ddtest.Any).Refuse(http.StatusServiceUnavailable, "unavailable")
	s.Next(ddtest.Any).Refuse(http.StatusBadRequest, "invalid_field")
	if _, err := c.Lock(within(t), "a"); err == nil {
		t.Error("got the lock, want the second fault to reject the retry")
	}

	s.Next(ddtest.Any).Refuse(http.StatusBadRequest, "invalid_field")
	if _, err := c.Call(within(t), client.Request{Path: "/readyz"}); err == nil {
		t.Error("the application's own request for /readyz escaped the fault")
	}
}
