package nodetest

import (
	"context"

	"google.golang.org/protobuf/proto"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// A ForwardInterceptor gets a forwarded batch, or a part of one, when it has arrived at the leader.
// deliver passes req, with any changes, to the leader, and may be called after the interceptor has
// returned. An error breaks the connection. ctx ends when the follower gives up.
type ForwardInterceptor func(ctx context.Context, req *command.PeerRequest, deliver func() *command.PeerResponse) (*command.PeerResponse, error)

// InterceptForwards passes every later request that forwards commands through f, which may be nil.
func (w *Network) InterceptForwards(f ForwardInterceptor) {
	w.update(func() { w.interceptForwards = f })
}

// handle passes a request from l to the node behind to, through the ForwardInterceptor if that applies.
func (l *link) handle(ctx context.Context, to *link, request []byte) ([]byte, error) {
	l.net.mu.Lock()
	intercept := l.net.interceptForwards
	l.net.mu.Unlock()

	req := &command.PeerRequest{}
	if intercept == nil || proto.Unmarshal(request, req) != nil || req.GetForward() == nil {
		return to.hooks.Handle(ctx, l.hooks.Self(), request)
	}

	resp, err := intercept(ctx, req, func() *command.PeerResponse {
		data, err := command.EncodeRequest(req)
		if err == nil {
			data, err = to.hooks.Handle(context.Background(), l.hooks.Self(), data)
		}
		resp := &command.PeerResponse{}
		if err == nil {
			err = proto.Unmarshal(data, resp)
		}
		if err != nil {
			return &command.PeerResponse{Error: &command.PeerError{Code: command.PeerError_UNKNOWN, Detail: err.Error()}}
		}
		return resp
	})
	if err != nil {
		return nil, err
	}
	return proto.Marshal(resp)
}
