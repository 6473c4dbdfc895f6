package ddtest_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/client/ddtest"
)

// makeReport writes a ten-page report. Two concurrent runs would interleave their pages.
func makeReport(ctx context.Context, c *client.Client, to *archive) error {
	lease, err := c.Lock(ctx, "report", client.TTL(ttl))
	if err != nil {
		return err
	}
	defer func() { _ = lease.Unlock(ctx) }()
	work, cancel := lease.With(ctx) // cancelled when the lease ends
	defer cancel()
	for page := range 10 {
		if err := compute(work); err != nil {
			return err
		}
		if err := to.write(lease.Token(), fmt.Sprint("page ", page)); err != nil {
			return err
		}
	}
	return nil
}

const ttl = 9 * time.Second

// compute takes ten seconds, or returns the cause if ctx is done first.
func compute(ctx context.Context) error {
	select {
	case <-time.After(10 * time.Second):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// archive stores reports. It rejects writes with a stale fencing token.
type archive struct {
	mu     sync.Mutex // guards the fields below
	newest uint64
	pages  []string
}

var errStale = errors.New("stale fencing token")

func (a *archive) write(token uint64, page string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if token < a.newest {
		return errStale
	}
	a.newest, a.pages = token, append(a.pages, page)
	return nil
}

func (a *archive) len() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.pages)
}

// start runs makeReport against an in-memory server, in virtual time.
func start(t *testing.T, options ...ddtest.Option) (*ddtest.Server, *archive, <-chan error) {
	t.Helper()
	s := ddtest.Start(t, append(options, ddtest.InMemory())...)
	c, err := client.New(s.Endpoints(), client.WithHTTPClient(s.HTTPClient()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	a, done := &archive{}, make(chan error, 1)
	go func() { done <- makeReport(t.Context(), c, a) }()
	return s, a, done
}

func TestCompletesWithoutFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, a, done := start(t)
		if err := <-done; err != nil || a.len() != 10 {
			t.Errorf("got %d pages and error %v, want 10 pages", a.len(), err)
		}
		s.Take("report") // fails unless the lock was released
	})
}

func TestStopsWhenTheLeaseExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, a, done := start(t)
		time.Sleep(55 * time.Second)
		s.Expire("report")
		lost := time.Now()
		if err := <-done; !errors.Is(err, client.ErrLost) {
			t.Errorf("makeReport returned the unexpected error %v", err)
		}
		if a.len() != 5 || time.Since(lost) > ttl {
			t.Errorf("wrote %d pages and stopped after %v, want 5 pages and at most one TTL", a.len(), time.Since(lost))
		}
	})
}

func TestStaleWriteIsFenced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, a, done := start(t)
		time.Sleep(49 * time.Second)
		s.Every(ddtest.Renew).Swallow() // so that the application cannot notice in time
		s.Expire("report")
		rival := s.Take("report")
		if err := a.write(rival.Token, "cover"); err != nil {
			t.Fatal(err)
		}
		if err := <-done; !errors.Is(err, errStale) {
			t.Errorf("makeReport returned the unexpected error %v", err)
		}
		if last := a.pages[len(a.pages)-1]; last != "cover" {
			t.Errorf("wrote %s after the next holder's write", last)
		}
	})
}

func TestStopsInTimeWhenTheServerHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, a, done := start(t)
		time.Sleep(51 * time.Second)
		s.Hang() // the lease expires before the next page is due at 60 s
		if err := <-done; !errors.Is(err, client.ErrLost) {
			t.Errorf("makeReport returned the unexpected error %v", err)
		}
		if a.len() != 5 {
			t.Errorf("wrote %d pages, want 5", a.len())
		}
		s.Resume()
	})
}

func TestSurvivesTransientFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, a, done := start(t, ddtest.Nodes(3))
		s.Next(ddtest.Renew).LoseAnswer()
		s.Next(ddtest.Renew).Delay(2 * time.Second)
		s.Next(ddtest.Renew).Refuse(503, "unavailable")
		time.Sleep(30 * time.Second)
		s.FailOver()
		time.Sleep(20 * time.Second)
		s.Restart()
		if err := <-done; err != nil || a.len() != 10 {
			t.Errorf("got %d pages and error %v, want 10 pages", a.len(), err)
		}
	})
}
