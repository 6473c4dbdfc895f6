package mysql

import (
	"encoding/binary"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

func TestWhenTheLockOfAClosedConnectionPassesOn(t *testing.T) {
	const atOnce, sessionTTL = 0, 30 * time.Second
	endCredential := func(h *fixture) { h.client().svc.SetAPIKey("new") }
	for name, test := range map[string]struct {
		close func(h *fixture)
		after time.Duration
	}{
		"disconnect": {func(h *fixture) { _ = h.conn.Close() }, atOnce},
		"quit":       {func(h *fixture) { h.send(0, []byte{comQuit}) }, atOnce},
		"KILL": {func(h *fixture) {
			h.frontend.killLocal(binary.BigEndian.AppendUint32([]byte{0}, h.client().id))
		}, atOnce},
		"quit with an ended credential": {func(h *fixture) { endCredential(h); h.send(0, []byte{comQuit}) }, atOnce},
		"ping with an ended credential": {func(h *fixture) { endCredential(h); h.send(0, []byte{comPing}) }, sessionTTL},
		"idle with an ended credential": {endCredential, sessionTTL},
		"shutdown":                      {func(h *fixture) { h.client().conn.Stop() }, sessionTTL},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newFixture(t, "ann", utf8mb4)
				h.expect("SELECT GET_LOCK('a', 0)", "1")
				start := time.Now()
				test.close(h)
				rival := &command.Acquire{Name: "a", Key: service.NewKey(), Ttl: int64(time.Minute), Wait: int64(time.Minute)}
				if out, err := h.node.Acquire(t.Context(), rival, node.Policy{}); err != nil || out.Code != locktable.Granted {
					t.Fatalf("got the outcome %d and the error %v, want a grant", out.Code, err)
				}
				if got := time.Since(start).Round(time.Second); got != test.after {
					t.Errorf("the lock passed on after %v, want %v", got, test.after)
				}
			})
		})
	}
}
