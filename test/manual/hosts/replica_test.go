//go:build linux && clients

package hosts

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path"
	"slices"
	"sync"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// A replica is one running copy of an application. It reaches the lock server through a proxy of
// its own, so that a test can tell which replica has done what.
type replica struct {
	*harness.Process
	output *harness.Output
	work   chan func() // for each request to $WORK_URL, the function that responds to it

	mu        sync.Mutex
	succeeded map[string]int // successful requests, by their method and by the last segment of their path
	wasQueued bool           // a response has had a queue position
}

func startServer(t *testing.T) *harness.Server {
	return harness.StartServer(t, harness.ServeCommand(program))
}

func startReplica(t *testing.T, server *harness.Server, command harness.Command) *replica {
	r := &replica{work: make(chan func(), 1), succeeded: map[string]int{}}

	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: server.Address})
	proxy.ModifyResponse = r.record

	routes := http.NewServeMux()
	routes.Handle("/", proxy)
	routes.HandleFunc("/work", r.serveWork)
	front := httptest.NewServer(routes)
	t.Cleanup(front.Close)

	command.Env = append(slices.Clone(command.Env),
		"DOUBLEDUTCH_SERVER="+front.URL, "WORK_URL="+front.URL+"/work", "no_proxy=127.0.0.1")
	r.Process, r.output = harness.Background(t, command)
	return r
}

func (r *replica) record(response *http.Response) error {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.wasQueued = r.wasQueued || response.StatusCode == http.StatusAccepted
	if response.StatusCode == http.StatusOK {
		r.succeeded[path.Base(response.Request.URL.Path)]++
		r.succeeded[response.Request.Method]++
	}
	return nil
}

// count returns how many requests have succeeded for an operation, such as "due" or "complete", or
// with a method, such as "DELETE".
func (r *replica) count(operation string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.succeeded[operation]
}

// hasCalledServer reports whether any of the replica's requests has succeeded.
func (r *replica) hasCalledServer() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.succeeded) > 0
}

func (r *replica) isQueued() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.wasQueued
}

func (r *replica) serveWork(_ http.ResponseWriter, request *http.Request) {
	ctx, finish := context.WithCancel(request.Context())
	defer finish()

	select {
	case r.work <- finish:
		<-ctx.Done()
	case <-ctx.Done():
	}
}

func (r *replica) hasStartedWork() bool { return len(r.work) > 0 }

// awaitWork waits until the application has started its work, which lasts until finish is called.
func (r *replica) awaitWork(t *testing.T) (finish func()) {
	t.Helper()
	r.await(t, "the work starts", r.hasStartedWork)
	return <-r.work
}

// await is like harness.Eventually, but gives up if the replica exits or reports a failed attempt.
func (r *replica) await(t *testing.T, what string, done func() bool) {
	t.Helper()

	harness.Eventually(t, what, func() bool { return done() || r.IsGone() || r.count("fail") > 0 })
	switch {
	case done():
	case r.IsGone():
		t.Fatalf("the replica exited with code %d while the test waited until %s", r.Code(), what)
	default:
		t.Fatalf("an attempt failed while the test waited until %s", what)
	}
}
