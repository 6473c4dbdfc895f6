package server

import (
	"context"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/tracing"
)

// tracedBackend is a Backend whose changes are part of the trace of their request.
type tracedBackend struct {
	Backend
	tracer *tracing.Tracer
}

// Propose is that of Backend.
func (b *tracedBackend) Propose(ctx context.Context, c *command.Command) (locktable.Outcome, error) {
	m := c.ProtoReflect()
	ctx, end := b.tracer.Change(ctx, string(m.WhichOneof(m.Descriptor().Oneofs().ByName("op")).Name()))
	out, err := b.Backend.Propose(ctx, c)
	end(err)
	return out, err
}

// Acquire is that of Backend. The span includes the wait in the queue.
func (b *tracedBackend) Acquire(ctx context.Context, a node.Queued, p node.Policy) (locktable.Outcome, error) {
	name := "acquire"
	if _, ok := a.(*command.ClaimTask); ok {
		name = "claim_task"
	}
	ctx, end := b.tracer.Change(ctx, name)
	out, err := b.Backend.Acquire(ctx, a, p)
	end(err)
	return out, err
}
