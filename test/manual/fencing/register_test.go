package fencing

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/client/ddtest"
	"github.com/doubledutch-lock/doubledutch/client/fence"
)

// A register is a database counter that clients increment with a read-modify-write under a lock. It
// equals the number of accepted writes unless an update was lost.
type register struct {
	*store
	fenced bool

	mu             sync.Mutex // guards the fields below
	writes, stales int
}

func openRegister(t *testing.T, s *store, fenced bool) *register {
	t.Helper()
	exec(t, s.DB, "CREATE TABLE register (value INTEGER NOT NULL)", "INSERT INTO register VALUES (0)")
	return &register{store: s, fenced: fenced}
}

// begin advances the fence before the read.
func (r *register) begin(ctx context.Context, token uint64) error {
	if !r.fenced {
		return nil
	}
	return r.fence.Advance(ctx, r.DB, "register", token)
}

func (r *register) read(ctx context.Context) (value int, err error) {
	err = r.QueryRowContext(ctx, "SELECT value FROM register").Scan(&value)
	return value, err
}

func (r *register) write(ctx context.Context, token uint64, value int) error {
	set := fmt.Sprintf("UPDATE register SET value = %d", value)
	var err error
	if r.fenced {
		err = r.fence.Tx(ctx, r.DB, "register", token, func(tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, set)
			return err
		})
	} else {
		_, err = r.ExecContext(ctx, set)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err == nil:
		r.writes++
	case errors.Is(err, fence.ErrStale):
		r.stales++
		err = nil
	}
	return err
}

// increment performs one read-modify-write. It calls pause between the read and the write, and
// ignores the loss of its lease.
func (r *register) increment(ctx context.Context, c *client.Client, pause func() error) error {
	lease, err := c.Lock(ctx, "register")
	if err != nil {
		return err
	}
	if err := r.begin(ctx, lease.Token()); err != nil {
		return err
	}
	value, err := r.read(ctx)
	if err != nil {
		return err
	}
	if err := pause(); err != nil {
		return err
	}
	if err := r.write(ctx, lease.Token(), value+1); err != nil {
		return err
	}
	if err := lease.Unlock(ctx); err != nil && !errors.Is(err, client.ErrLost) {
		return err
	}
	return nil
}

// run has several clients increment the register. A third of the increments pause until their lease
// has expired.
func (r *register) run(t *testing.T) {
	t.Helper()
	const clients, times = 4, 6
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	s := ddtest.Start(t)
	connect := func() *client.Client {
		c, err := client.New(s.Endpoints())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	noPause := func() error { return nil }
	paused, finished := make(chan chan<- error), make(chan error, clients)
	longPause := func() error {
		resumed := make(chan error)
		paused <- resumed
		return <-resumed
	}
	for range clients {
		c := connect()
		go func() {
			var errs []error
			for i := range times {
				pause := noPause
				if i%3 == 1 {
					pause = longPause
				}
				errs = append(errs, r.increment(ctx, c, pause))
			}
			finished <- errors.Join(errs...)
		}()
	}
	other := connect()
	for left := clients; left > 0; {
		select {
		case resumed := <-paused: // a client paused while holding the lock
			s.Expire("register")
			// In a goroutine, because this increment may queue behind another paused client.
			go func() { resumed <- r.increment(ctx, other, noPause) }()
		case err := <-finished:
			ok(t, err)
			left--
		}
	}
	if want := clients * times / 3; r.fenced && r.stales != want {
		t.Errorf("%d stale writes were rejected, want %d", r.stales, want)
	}
}

// lost returns the number of lost updates.
func (r *register) lost(t *testing.T) int {
	t.Helper()
	value, err := r.read(t.Context())
	ok(t, err)
	return r.writes - value
}

func TestFencedRegister(t *testing.T) {
	onEach(t, func(t *testing.T, s *store) {
		r := openRegister(t, s, true)
		r.run(t)
		if lost := r.lost(t); lost != 0 || r.writes == 0 {
			t.Errorf("of %d writes %d are lost", r.writes, lost)
		}
	})
}

// Without the fence, the same workload loses updates. This shows that TestFencedRegister can fail.
func TestRegisterWithoutAFence(t *testing.T) {
	onEach(t, func(t *testing.T, s *store) {
		r := openRegister(t, s, false)
		r.run(t)
		if lost := r.lost(t); lost == 0 {
			t.Errorf("none of %d writes was lost, although stale writes were accepted", r.writes)
		}
	})
}
