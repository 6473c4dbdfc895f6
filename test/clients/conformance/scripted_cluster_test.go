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
	nodeRecovering // ready from the second request on
	nodeSilent     // never responds
	nodeForeign    // a proxy's page with status 200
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
	awaitProbe  = "<wait for a request for /readyz>"
	awaitAll    = "<wait until every watch has a stream>"
	stayUnready = "<repeat the unready comment until the test ends>"
	hangUp      = "<end the stream>"
)

// writePause makes it likely that the client reads each write by itself.
const writePause = 20 * time.Millisecond

// A scriptedCluster serves event streams without the seconds that real nodes need to notice an
// outage. Its nodes share one script, because a client may start at any of them.
type scriptedCluster struct {
	t           *testing.T
	readyz      [scriptedNodes]readiness // starting with firstNode
	streams     []scriptedStream
	probed      chan struct{} // closed by the first request for /readyz
	probedOnce  sync.Once
	watches     int
	allWatching chan struct{} // closed when every watch has requested a stream

	mu            sync.Mutex         // guards the fields below
	served        int                // the number of requests for a stream
	firstNode     int                // the node that got the first of them
	probes        [scriptedNodes]int // the number of requests for /readyz
	allWatchingAt time.Time
}

// startScriptedCluster returns the URLs of the nodes.
func startScriptedCluster(t *testing.T, readyz [scriptedNodes]readiness, streams []scriptedStream, watches int) (urls []string) {
	cluster := &scriptedCluster{
		t:           t,
		readyz:      readyz,
		streams:     streams,
		probed:      make(chan struct{}),
		watches:     watches,
		allWatching: make(chan struct{}),
	}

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

// countProbe returns how often the node has been asked for /readyz. However many watches a client
// has, it may ask only about once a second.
func (c *scriptedCluster) countProbe(node int) int {
	const burst = 4 // threads may race to start a search

	c.mu.Lock()
	defer c.mu.Unlock()
	c.probes[node]++
	if elapsed := time.Since(c.allWatchingAt); c.probes[node] > burst+int(elapsed.Seconds()) {
		c.t.Errorf("a node got %d requests for /readyz in %v", c.probes[node], elapsed)
	}
	return c.probes[node]
}

func (c *scriptedCluster) serveReadyz(w http.ResponseWriter, node int) {
	c.probedOnce.Do(func() { close(c.probed) })

	state := c.readinessOf(node)
	if probes := c.countProbe(node); state == nodeRecovering && probes > 1 {
		state = nodeReady
	}

	switch state {
	case nodeUnready, nodeRecovering:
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
	if c.served == c.watches {
		c.allWatchingAt = time.Now()
		close(c.allWatching)
	}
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
			c.await(c.probed)
		case awaitAll:
			c.await(c.allWatching)
		case stayUnready:
			c.repeat(w, unreadyComment, 200*time.Millisecond)
		default:
			writeAndFlush(w, text)
			time.Sleep(writePause)
		}
	}
	c.repeat(w, heartbeat, 15*time.Second) // so that no client leaves a node by its idle timeout
}

func (c *scriptedCluster) await(event <-chan struct{}) {
	select {
	case <-event:
	case <-c.t.Context().Done():
	}
}

// repeat writes text after each interval, until the test ends.
func (c *scriptedCluster) repeat(w http.ResponseWriter, text string, interval time.Duration) {
	for {
		select {
		case <-time.After(interval):
			writeAndFlush(w, text)
		case <-c.t.Context().Done():
			return
		}
	}
}

func writeAndFlush(w http.ResponseWriter, text string) {
	_, _ = io.WriteString(w, text)
	_ = http.NewResponseController(w).Flush()
}
