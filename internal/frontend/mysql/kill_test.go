package mysql

import (
	"context"
	"errors"
	"net"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// lonely is a cluster without other nodes.
type lonely struct{}

func (lonely) Seat() int                                 { return 0 }
func (lonely) Call(context.Context, string, []byte) bool { return false }
func (lonely) Answer(string, func([]byte) bool)          {}

// witness is an audit that remembers what came of the orders.
type witness struct{ ended []error }

func (w *witness) Ready() error { return nil }

func (w *witness) Write(_ service.Client, _ *service.AuditEvent, err error) error {
	w.ended = append(w.ended, err)
	return nil
}

// TestKillOfNobody: the audit log knows that nothing was done, so that such lines are bounded.
func TestKillOfNobody(t *testing.T) {
	n, err := node.Open(t.Context(), node.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = n.Close() }()
	w := &witness{}
	d := service.New(n, func() {})
	d.SetAudit(w)
	ours, theirs := net.Pipe()
	defer func() { _ = errors.Join(ours.Close(), theirs.Close()) }()
	c := &client{door: New(lonely{}), svc: d, conn: service.NewConn(ours)}
	if f := asFailure(c.kill(7, false)); f.number != 1094 {
		t.Errorf("the client is told %v", f)
	}
	if len(w.ended) != 1 || w.ended[0] == nil || apierr.Indeterminate(w.ended[0]) {
		t.Errorf("the audit is told %v", w.ended)
	}
}
