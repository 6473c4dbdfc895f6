package waiter

import (
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node/fsm"
)

// A follower gets outcomes and results straight from the leader, so its own table may be behind or
// ahead of them when a long poll ends. The leader has reported the queue position 3.
func TestEndOfPollOnAFollower(t *testing.T) {
	hold := command.FromAcquire(acquireCmd("db", "h"))
	join := command.FromAcquire(acquireCmd("db", "k"))
	cancel := command.FromRelease(&command.Release{Name: "db", Key: keyOf("k")})
	release := command.FromRelease(&command.Release{Name: "db", Key: keyOf("h")})
	cancelled := locktable.Outcome{Code: locktable.Cancelled, Now: 2}

	for _, c := range []struct {
		name     string
		scene    func(m *Manager, w *waiter)
		code     locktable.Code
		position int
	}{
		{
			name:  "the table lacks the request",
			scene: func(*Manager, *waiter) {},
			code:  locktable.Waiting, position: 3,
		},
		{
			name:  "a retry has got the grant",
			scene: func(m *Manager, _ *waiter) { m.fsm.ApplyUnlogged(2, []*command.Command{join, release}) },
			code:  locktable.Waiting, position: 3,
		},
		{
			name: "a retry has just taken over",
			scene: func(m *Manager, w *waiter) {
				m.fsm.ApplyUnlogged(2, []*command.Command{join})
				w.resolve(cancelled)
			},
			code: locktable.Waiting, position: 1,
		},
		{
			name: "the table has caught up with a cancellation",
			scene: func(m *Manager, w *waiter) {
				m.fsm.ApplyUnlogged(2, []*command.Command{join})
				if !m.isSuperseded(w, &cancelled) {
					t.Error("the cancellation has ended the poll, although the table shows its queue position")
				}
				m.fsm.ApplyUnlogged(2, []*command.Command{cancel})
			},
			code: locktable.Cancelled,
		},
	} {
		m := New(Options{FSM: fsm.New(fsm.Options{Schema: command.Current})})
		m.fsm.ApplyUnlogged(1, []*command.Command{hold})
		key, _ := locktable.ParseKey(keyOf("k"))
		w := &waiter{
			key: key, requestID: 1, request: acquireCmd("db", "k"), policy: Policy{Poll: 1},
			queuedOutcome: locktable.Outcome{Code: locktable.Waiting, Position: 3},
		}
		m.registry.markQueued(w, 1, m.fsm.View)
		c.scene(m, w)

		var got locktable.Outcome
		m.endLongPoll(w, &got)
		if got.Code != c.code || got.Position != c.position {
			t.Errorf("%s: got code %d and position %d, want %d and %d", c.name, got.Code, got.Position, c.code, c.position)
		}
		if got.Code == locktable.Waiting && (got.Holder == nil || got.Holder.Waiters != c.position) {
			t.Errorf("%s: got the queue %+v, want %d waiters", c.name, got.Holder, c.position)
		}
	}
}
