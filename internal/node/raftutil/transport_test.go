package raftutil_test

import (
	"context"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/doubledutch-lock/doubledutch/internal/node/raftutil"
	"github.com/doubledutch-lock/doubledutch/internal/peer"
)

// The compact encoding omits the responder's ID, which the guard needs. It comes from the handshake.
func TestResponseToEntriesNamesTheResponder(t *testing.T) {
	const instance = "0123456789abcdef0123456789abcdef"
	listen := func(name string) (*peer.Peer, raftutil.ClosableTransport) {
		p, err := peer.Listen(peer.Config{
			Listen: "127.0.0.1:0",
			Self:   func() peer.Identity { return peer.Identity{ClusterID: instance, Name: name, Instance: instance} },
			Admit:  func(peer.Identity, peer.Kind) error { return nil },
			Handle: func(context.Context, peer.Identity, []byte) ([]byte, error) { return nil, nil },
		})
		if err != nil {
			t.Fatal(err)
		}
		transport := raftutil.NewTransport(p, hclog.NewNullLogger())
		t.Cleanup(func() { _, _ = transport.Close(), p.Close() })
		return p, transport
	}
	leader, sender := listen("n1")
	follower, receiver := listen("n2")
	go raftutil.ServeEntries(receiver, func(rpc raft.RPC) { rpc.Respond(&raft.AppendEntriesResponse{Success: true}, nil) })
	if _, err := leader.Call(t.Context(), follower.Addr(), nil); err != nil || !leader.TakesEntries(follower.Addr()) {
		t.Fatalf("the nodes have not agreed on the compact encoding: %v", err)
	}
	var resp raft.AppendEntriesResponse
	err := sender.AppendEntries("n3", raft.ServerAddress(follower.Addr()), &raft.AppendEntriesRequest{Entries: commandAt(1, 1)}, &resp)
	if want := raftutil.ServerID("n2", instance); err != nil || raft.ServerID(resp.ID) != want {
		t.Errorf("got a response from %q, error %v; want one from %q", resp.ID, err, want)
	}
}
