package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// TestLocksExclude checks that each system provides mutual exclusion in the way in which the
// benchmark uses it. Systems that are not installed are skipped.
func TestLocksExclude(t *testing.T) {
	if testing.Short() {
		t.Skip("it builds etcd and starts every system: go test -C bench ./...")
	}
	// Some servers run as another user, who cannot enter t.TempDir.
	shared, err := os.MkdirTemp("", "doubledutch-bench")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(shared) })
	if err := os.Chmod(shared, 0o755); err != nil {
		t.Fatal(err)
	}

	err = build(t.Context(), "..", "./cmd/doubledutch", shared+"/doubledutch")
	if err := errors.Join(err, buildEtcd(t.Context(), &options{root: ".."}, shared)); err != nil {
		t.Fatal(err)
	}
	all := append(systems(), production.system("RESP", "", connectRESP), doubledutch{nodes: 1}.system("text API", "", connectText))
	skipped := 0
	for _, s := range all {
		t.Run(s.Name, func(t *testing.T) {
			if missing := s.missing(); len(missing) > 0 {
				skipped++
				t.Skipf("not installed: %v", missing)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
			defer cancel()
			h, err := newHost(shared)
			if err != nil {
				t.Fatal(err)
			}
			defer h.stop()
			service, err := s.start(ctx, h)
			if err != nil {
				t.Fatal(err)
			}
			if service.version == "" || h.memory() <= 0 {
				t.Errorf("got version %q and %d bytes of memory, want both to be known", service.version, h.memory())
			}
			b := &bench{host: h, service: service}
			clients, closeAll, err := b.dial(ctx, 6)
			if err != nil {
				t.Fatal(err)
			}
			defer closeAll()
			before := h.cpu()
			if err := exclude(ctx, clients, 15); err != nil {
				t.Error(err)
			}
			if h.cpu() < before {
				t.Error("the servers' CPU time decreased")
			}
		})
	}
	t.Logf("%d of %d systems were skipped", skipped, len(all))
}

// exclude makes every client acquire one lock the given number of times, and returns an error if
// two clients ever hold it together.
func exclude(ctx context.Context, clients []client, times int) error {
	var inside, overlaps, turns atomic.Int64
	errs := make([]error, len(clients))
	var wg sync.WaitGroup
	for i, c := range clients {
		wg.Go(func() {
			for range times {
				lock, err := c.lock(ctx, "one")
				if err != nil {
					errs[i] = err
					return
				}
				if inside.Add(1) > 1 {
					overlaps.Add(1)
				}
				turns.Add(1)
				time.Sleep(time.Millisecond) // give a second holder time to show up
				inside.Add(-1)
				if errs[i] = lock.unlock(ctx); errs[i] != nil {
					return
				}
			}
		})
	}
	wg.Wait()
	if n := overlaps.Load(); n > 0 {
		errs = append(errs, fmt.Errorf("two clients held the lock together %d times", n))
	}
	if want := int64(len(clients) * times); errors.Join(errs...) == nil && turns.Load() != want {
		errs = append(errs, fmt.Errorf("got %d grants, want %d", turns.Load(), want))
	}
	return errors.Join(errs...)
}

// noLock excludes no one, and mutexLock is a correct in-process lock.
type noLock struct{}

func (noLock) lock(context.Context, string) (held, error) { return noLock{}, nil }
func (noLock) unlock(context.Context) error               { return nil }
func (noLock) close()                                     {}

type mutexLock struct{ sync.Mutex }

func (r *mutexLock) lock(context.Context, string) (held, error) {
	r.Lock()
	return r, nil
}

func (r *mutexLock) unlock(context.Context) error {
	r.Unlock()
	return nil
}

func (*mutexLock) close() {}

// TestExcludeDetectsOverlaps checks that exclude fails for a broken lock and passes for a correct
// one.
func TestExcludeDetectsOverlaps(t *testing.T) {
	if err := exclude(t.Context(), []client{noLock{}, noLock{}, noLock{}, noLock{}}, 20); err == nil {
		t.Error("got no error for a lock that excludes no one")
	}
	r := &mutexLock{}
	if err := exclude(t.Context(), []client{r, r, r}, 20); err != nil {
		t.Error(err)
	}
}
