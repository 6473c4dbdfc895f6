package raftutil_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/doubledutch-lock/doubledutch/internal/node/raftutil"
	"github.com/doubledutch-lock/doubledutch/internal/peer"
)

const instance = "0123456789abcdef0123456789abcdef"

// entryLink is a leader's and a follower's transport.
type entryLink struct {
	leader, follower raftutil.ClosableTransport
	addr             raft.ServerAddress // of the follower
	connections      atomic.Int32       // how many the follower has accepted
}

// openEntryLink connects the transports. The follower passes the requests in the compact encoding to handle.
func openEntryLink(t *testing.T, handle func(raft.RPC)) *entryLink {
	link := &entryLink{}
	listen := func(name string) (*peer.Peer, raftutil.ClosableTransport) {
		p, err := peer.Listen(peer.Config{
			Listen: "127.0.0.1:0",
			Self:   func() peer.Identity { return peer.Identity{ClusterID: instance, Name: name, Instance: instance} },
			Admit: func(remote peer.Identity, _ peer.Kind) error {
				if remote.Name == "n1" {
					link.connections.Add(1)
				}
				return nil
			},
			Handle: func(context.Context, peer.Identity, []byte) ([]byte, error) { return nil, nil },
		})
		if err != nil {
			t.Fatal(err)
		}
		transport := raftutil.NewTransport(p, hclog.NewNullLogger())
		t.Cleanup(func() { _, _ = transport.Close(), p.Close() })
		return p, transport
	}
	_, sender := listen("n1")
	follower, receiver := listen("n2")
	go raftutil.ServeEntries(receiver, handle)

	link.leader = sender
	link.follower = receiver
	link.addr = raft.ServerAddress(follower.Addr())
	return link
}

// sendEntry sends an entry to the member n3, which the leader expects at the follower's address.
func (l *entryLink) sendEntry() (resp raft.AppendEntriesResponse, err error) {
	err = l.leader.AppendEntries("n3", l.addr, &raft.AppendEntriesRequest{Entries: commandAt(1, 1)}, &resp)
	return resp, err
}

func acknowledge(rpc raft.RPC) { rpc.Respond(&raft.AppendEntriesResponse{Success: true}, nil) }

// The compact encoding omits the responder's ID, which the guard needs. It comes from the handshake.
func TestResponseToEntriesNamesTheResponder(t *testing.T) {
	resp, err := openEntryLink(t, acknowledge).sendEntry()
	if want := raftutil.ServerID("n2", instance); err != nil || raft.ServerID(resp.ID) != want {
		t.Errorf("got a response from %q, error %v; want one from %q", resp.ID, err, want)
	}
}

func TestEntriesShareOneConnection(t *testing.T) {
	link := openEntryLink(t, acknowledge)
	before := link.connections.Load()
	for range 3 {
		if _, err := link.sendEntry(); err != nil {
			t.Fatal(err)
		}
	}
	if opened := link.connections.Load() - before; opened != 1 {
		t.Errorf("three requests have opened %d connections, want 1", opened)
	}
}

func TestNoStreamWithoutAConnection(t *testing.T) {
	link := openEntryLink(t, acknowledge)
	if stream := link.leader.(raftutil.Streamer).OpenStream(link.addr); stream != nil {
		t.Errorf("got the stream %#v", stream)
	}
}

// The guard of a node that is shutting down returns an error without a response.
func TestErrorWithoutResponseReachesTheLeader(t *testing.T) {
	link := openEntryLink(t, func(rpc raft.RPC) { rpc.Respond(nil, raft.ErrTransportShutdown) })
	_, err := link.sendEntry()
	if remote, ok := errors.AsType[*peer.RemoteError](err); !ok || remote.Text != "transport shutdown" {
		t.Errorf("got error %v", err)
	}
}

// Among the entries, a heartbeat would wait for the follower's disk.
func TestHeartbeatBypassesEntries(t *testing.T) {
	link := openEntryLink(t, func(rpc raft.RPC) { rpc.Respond(nil, errors.New("it has arrived among the entries")) })
	link.follower.SetHeartbeatHandler(acknowledge)
	heartbeat := &raft.AppendEntriesRequest{RPCHeader: from("n1"), Term: 1}
	if err := link.leader.AppendEntries("n2", link.addr, heartbeat, &raft.AppendEntriesResponse{}); err != nil {
		t.Error(err)
	}
}
