package client

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// probedScript is a script whose hosts also respond to /readyz.
type probedScript struct {
	script
	readyz map[string]string // the body by host; other hosts never respond
}

func (s *probedScript) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.URL.Path != "/readyz" {
		return s.script.RoundTrip(req)
	}

	body, responds := s.readyz[req.URL.Host]
	if !responds {
		<-req.Context().Done()
		return nil, req.Context().Err()
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(body))}, nil
}

func TestWatchLeavesAnUnreadyNodeOnlyForAReadyOne(t *testing.T) {
	for name, test := range map[string]struct {
		readyz map[string]string
		want   []string // the host and Last-Event-ID of each connection
	}{
		"the last node is ready":      {map[string]string{"c": "ok\n"}, []string{"a ", "c 1"}},
		"a proxy has a ready node":    {map[string]string{"a": "ok\n"}, []string{"a ", "a 1"}},
		"a proxy serves its own page": {map[string]string{"b": "<html>"}, []string{"a "}},
		"no node responds":            {nil, []string{"a "}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *fixture) {
				nodes := &probedScript{readyz: test.readyz}
				nodes.streams = []stream{
					{text: event(1, "granted") + ": unready\n\n" + event(2, "released"), silent: true},
					{text: event(2, "released"), silent: true},
				}
				c := b.client(WithHTTPClient(&http.Client{Transport: nodes}))
				c.balancer.preferred = 0

				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				defer cancel()
				var kinds []string
				for event, err := range c.Watch(ctx) {
					if err == nil && ctx.Err() == nil {
						kinds = append(kinds, event.Kind)
					}
				}

				if want := []string{EventBegan, "granted", "released"}; !slices.Equal(kinds, want) {
					t.Errorf("got the events %q, want %q", kinds, want)
				}
				if !slices.Equal(nodes.asked, test.want) {
					t.Errorf("got the connections %q, want %q", nodes.asked, test.want)
				}
			})
		})
	}
}

// A load balancer that forwards TCP keeps each connection on one node, and an HTTP/2 connection
// outlives its stream.
func TestWatchLeavesAnUnreadyNodeOnANewConnection(t *testing.T) {
	var cutOff atomic.Value // the client's address on the connection that leads to the unready node
	balancer := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/readyz" && cutOff.Load() != r.RemoteAddr {
			_, _ = io.WriteString(w, "ok\n")
			return
		}

		w.Header().Set("Content-Type", "text/event-stream")
		switch {
		case cutOff.CompareAndSwap(nil, r.RemoteAddr):
			_, _ = io.WriteString(w, ": unready\n\n")
		case cutOff.Load() == r.RemoteAddr:
			t.Error("the watch has returned to the unready node")
		}
	}))
	balancer.EnableHTTP2 = true
	balancer.StartTLS()
	t.Cleanup(balancer.Close)

	trust := balancer.Client().Transport.(*http.Transport).TLSClientConfig
	c, err := New([]string{balancer.URL}, WithTLSConfig(trust))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()

	for event, err := range c.Watch(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		if event.Kind == EventMissed { // it has reconnected
			break
		}
	}
}

// A holder may be unable to open another connection, for example while DNS is down.
func TestWatchSparesOtherConnectionsWhileNoNodeIsReady(t *testing.T) {
	connections := make(chan string, 2) // the client's address in each ordinary request
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/readyz":
			w.Header().Set("Connection", "close")
			w.WriteHeader(http.StatusServiceUnavailable)
		case "/v1/events":
			w.Header().Set("Content-Type", "text/event-stream")
			_, _ = io.WriteString(w, ": unready\n\n"+event(1, "granted"))
		default:
			connections <- r.RemoteAddr
			w.Header().Set("Content-Type", "application/json")
			_, _ = io.WriteString(w, `{"name":"db","held":false}`)
		}
	}))
	t.Cleanup(node.Close)

	c, err := New([]string{node.URL}, WithTryTimeout(time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()

	// The first event comes before the probe, and the second after it.
	for event, err := range c.Watch(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Get(t.Context(), "db"); err != nil {
			t.Fatal(err)
		}
		if event.Kind == "granted" {
			break
		}
	}

	if before, after := <-connections, <-connections; before != after {
		t.Errorf("the connection from %s was replaced by one from %s", before, after)
	}
}
