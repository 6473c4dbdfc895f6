//go:build linux

package conformance

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"
)

const scriptedNodes = 3

// A readiness is a response to /readyz.
type readiness int

const (
	nodeUnready readiness = iota
	nodeReady
	nodeSilent  // never responds
	nodeForeign // a proxy's page with status 200
)

// A scriptedStream is what one request for an event stream must look like, and its response.
type scriptedStream struct {
	wantLastID    string
	wantReadyNode bool

	forbidden bool
	writes    []string // the stream stays open after them
}

// These stand for actions in the writes of a scriptedStream.
const (
	awaitProbe = "<wait for a request for /readyz>"
	hangUp     = "<end the stream>"
)

// writePause makes it likely that the client reads each write by itself.
const writePause = 20 * time.Millisecond

// A scriptedCluster serves event streams without the seconds that real nodes need to notice an
// outage. Its nodes share one script, because a client may start at any of them.
type scriptedCluster struct {
	t          *testing.T
	readyz     [scriptedNodes]readiness // starting with firstNode
	streams    []scriptedStream
	probed     chan struct{} // closed by the first request for /readyz
	probedOnce sync.Once

	mu        sync.Mutex // guards the fields below
	served    int        // the number of requests for a stream
	firstNode int        // the node that got the first of them
}

// startScriptedCluster returns the URLs of the nodes.
func startScriptedCluster(t *testing.T, readyz [scriptedNodes]readiness, streams []scriptedStream) (urls []string) {
	cluster := &scriptedCluster{t: t, readyz: readyz, streams: streams, probed: make(chan struct{})}
	for node := range scriptedNodes {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch r.URL.Path {
			case "/v1/cluster/id":
				_, _ = io.WriteString(w, `{"cluster_id":"scripted"}`)
			case "/readyz":
				cluster.serveReadyz(w, node)
			default:
				cluster.serveStream(w, r, node)
			}
		}))
		t.Cleanup(server.Close)
		urls = append(urls, server.URL)
	}
	return urls
}

func (c *scriptedCluster) readinessOf(node int) readiness {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.readyz[(node-c.firstNode+scriptedNodes)%scriptedNodes]
}

func (c *scriptedCluster) serveReadyz(w http.ResponseWriter, node int) {
	c.probedOnce.Do(func() { close(c.probed) })

	switch c.readinessOf(node) {
	case nodeUnready:
		http.Error(w, "There is no leader.", http.StatusServiceUnavailable)
	case nodeReady:
		_, _ = io.WriteString(w, "ok\n")
	case nodeSilent:
		<-c.t.Context().Done()
	case nodeForeign:
		_, _ = io.WriteString(w, cannedResponses["page_200"].body)
	}
}

// nextStream advances the script.
func (c *scriptedCluster) nextStream(node int) scriptedStream {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.served == 0 {
		c.firstNode = node
	}
	c.served++
	return c.streams[min(c.served, len(c.streams))-1]
}

func (c *scriptedCluster) serveStream(w http.ResponseWriter, r *http.Request, node int) {
	stream := c.nextStream(node)
	if got := r.Header.Get("Last-Event-ID"); got != stream.wantLastID {
		c.t.Errorf("got the Last-Event-ID %q, want %q", got, stream.wantLastID)
	}
	if stream.wantReadyNode && c.readinessOf(node) != nodeReady {
		c.t.Error("the client has moved to a node that is not ready")
	}

	if stream.forbidden {
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusForbidden)
		_, _ = io.WriteString(w, `{"status":403,"code":"forbidden","detail":"The access token lacks read:a."}`)
		return
	}

	w.Header().Set("Content-Type", "text/event-stream")
	for _, text := range stream.writes {
		switch text {
		case hangUp:
			return
		case awaitProbe:
			select {
			case <-c.probed:
			case <-c.t.Context().Done():
			}
		default:
			writeAndFlush(w, text)
			time.Sleep(writePause)
		}
	}
	c.sendHeartbeats(w)
}

// sendHeartbeats runs until the test ends, so that no client leaves a node by its idle timeout.
func (c *scriptedCluster) sendHeartbeats(w http.ResponseWriter) {
	for {
		select {
		case <-time.After(15 * time.Second):
			writeAndFlush(w, heartbeat)
		case <-c.t.Context().Done():
			return
		}
	}
}

func writeAndFlush(w http.ResponseWriter, text string) {
	_, _ = io.WriteString(w, text)
	_ = http.NewResponseController(w).Flush()
}
