package v1_test

import (
	"net/url"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// Short names for the helpers that nearly every test uses.
var (
	key    = servertest.Key
	bearer = servertest.Bearer
)

// setCalendar sets the cluster's wall clock. From then on, the lock table also records history.
func setCalendar(srv *servertest.Server, at time.Time) {
	srv.T.Helper()
	srv.Advance(time.Millisecond) // earlier events must not share their cluster time with the change
	c := &command.Calendar{At: at.UnixNano(), Force: true}
	if out, err := srv.Backend.Backend.Propose(srv.T.Context(), command.FromCalendar(c)); err != nil || out.Code != locktable.Done {
		srv.T.Fatal(out, err)
	}
}

// enqueue starts a waiting acquire with key(n), and returns once it is queued. The response arrives
// on the channel.
func enqueue(srv *servertest.Server, name string, n int, fields string) <-chan *servertest.Response {
	srv.T.Helper()
	before := 0
	srv.Await("a read", func(t *locktable.Table) bool {
		l, _ := t.Lock(name, 0)
		before = l.NumWaiters
		return true
	})
	got := make(chan *servertest.Response, 1)
	go func() {
		a, err := srv.Request(srv.T.Context(), "POST", "/v1/locks/"+url.PathEscape(name), `{"wait":60,"key":"`+key(n)+`",`+fields+`}`)
		if err != nil {
			a = &servertest.Response{Body: err.Error()}
		}
		got <- a
	}()
	srv.AwaitWaiters(name, before+1)
	return got
}

// part returns a field that is an object.
func part(t *testing.T, m map[string]any, name string) map[string]any {
	t.Helper()
	p, ok := m[name].(map[string]any)
	if !ok {
		t.Fatalf("there is no object %s in %v", name, m)
	}
	return p
}

// parts returns a field that is an array of objects.
func parts(t *testing.T, m map[string]any, name string) []map[string]any {
	t.Helper()
	list, ok := m[name].([]any)
	if !ok {
		t.Fatalf("there is no array %s in %v", name, m)
	}
	var out []map[string]any
	for _, x := range list {
		o, _ := x.(map[string]any)
		out = append(out, o)
	}
	return out
}
