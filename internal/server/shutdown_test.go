package server_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// slowBackend blocks each proposal until goOn is closed.
type slowBackend struct {
	server.Backend
	inside, goOn chan struct{}
}

func (b *slowBackend) Propose(ctx context.Context, c *command.Command) (locktable.Outcome, error) {
	close(b.inside)
	<-b.goOn
	return b.Backend.Propose(ctx, c)
}

// At shutdown, waiters are told to retry. A waiter that supplied its own lock key keeps its queue
// position.
func TestShutdownEndsWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.OK("POST", "/v1/locks/q", `{"key":"`+servertest.Key(1)+`"}`)
		http := make(chan *servertest.Response, 2)
		for _, c := range [][3]string{{"POST", "/v1/locks/q", `{"wait":60,"key":"` + servertest.Key(2) + `"}`}, {"GET", "/getLock/q?timeout=60", ""}} {
			go func() {
				a, err := srv.Request(context.Background(), c[0], c[1], c[2])
				if err != nil {
					t.Error(err)
					a = &servertest.Response{}
				}
				http <- a
			}()
		}
		srv.AwaitWaiters("q", 2)
		ctx, cancel := context.WithTimeout(t.Context(), servertest.Timeout)
		defer cancel()
		if err := srv.Server.Shutdown(ctx); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if a := <-http; a.Status != 503 || a.Header.Get("Retry-After") == "" {
				t.Errorf("%d %q, Retry-After %q", a.Status, a.Body, a.Header.Get("Retry-After"))
			}
		}
		// The text API's waiter is removed, because its client does not know its lock key.
		srv.AwaitWaiters("q", 1)
		if _, err := srv.DialContext(t.Context(), "tcp", srv.Addr); err == nil {
			t.Error("the server still accepts")
		}
	})
}

func TestShutdownLetsRequestsFinish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		inside, goOn := make(chan struct{}), make(chan struct{})
		srv.UseBackend(&slowBackend{srv.Backend, inside, goOn})
		got := make(chan *servertest.Response, 1)
		go func() {
			a, err := srv.Request(context.Background(), "POST", "/v1/sessions", "")
			if err != nil {
				t.Error(err)
			}
			got <- a
		}()
		<-inside
		ended := make(chan error, 1)
		go func() { ended <- srv.Server.Shutdown(context.Background()) }()
		<-srv.Server.Ended()
		close(goOn)
		if a := <-got; a == nil || a.Status != 200 {
			t.Errorf("got %+v, want status 200", a)
		}
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}
