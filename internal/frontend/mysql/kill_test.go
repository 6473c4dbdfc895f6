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

// singleNode is a Cluster without other nodes.
type singleNode struct{}

func (singleNode) MemberIndex() int                          { return 0 }
func (singleNode) Call(context.Context, string, []byte) bool { return false }
func (singleNode) HandleTopic(string, func([]byte) bool)     {}

// auditRecorder is an audit log that records the outcome of each event.
type auditRecorder struct{ ended []error }

func (w *auditRecorder) Ready() error { return nil }

func (w *auditRecorder) Write(_ service.Client, _ *service.AuditEvent, err error) error {
	w.ended = append(w.ended, err)
	return nil
}

// The audit log must learn that nothing was done, so that it can rate limit such lines.
func TestKillUnknownConnectionIsAuditedAsFailure(t *testing.T) {
	n, err := node.Open(t.Context(), node.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = n.Close() }()
	w := &auditRecorder{}
	d := service.New(n, func() {})
	d.SetAudit(w)
	serverEnd, clientEnd := net.Pipe()
	defer func() { _ = errors.Join(serverEnd.Close(), clientEnd.Close()) }()
	c := &client{frontend: New(singleNode{}), svc: d, conn: service.NewConn(serverEnd)}
	if f := asSQLError(c.kill(7, false)); f.number != 1094 {
		t.Errorf("got %v, want error 1094", f)
	}
	if len(w.ended) != 1 || w.ended[0] == nil || apierr.Indeterminate(w.ended[0]) {
		t.Errorf("audited outcomes are %v, want one definite failure", w.ended)
	}
}
