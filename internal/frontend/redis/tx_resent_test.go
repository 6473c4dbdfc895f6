package redis

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// resendingNode proposes its first batch twice, as after a failover, and reports the second outcome.
type resendingNode struct {
	*node.Node
	pause time.Duration
	once  sync.Once
}

func (n *resendingNode) ProposeAll(ctx context.Context, batch []node.Proposal) {
	n.once.Do(func() {
		n.Node.ProposeAll(ctx, batch)
		time.Sleep(n.pause)
	})
	n.Node.ProposeAll(ctx, batch)
}

func TestResentTransactionWhoseLeaseHasEndedDoesNotRunAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		s.svc = service.New(&resendingNode{Node: s.Node, pause: 2 * time.Second}, func() {})
		c := s.connect()

		c.expectMulti("-", "SET a 1 EX 1")

		c.expect(":0", "EXISTS", "a")
	})
}
