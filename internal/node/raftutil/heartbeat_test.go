package raftutil

import (
	"testing"

	"github.com/hashicorp/raft"
)

// heartbeats is a transport that delivers only heartbeats.
type heartbeats struct {
	raft.Transport
	handle func(raft.RPC)
}

func (h *heartbeats) SetHeartbeatHandler(handle func(raft.RPC)) { h.handle = handle }

// The store is closed after the guard, and a heartbeat in progress may still write to it.
func TestGuardWaitsForHeartbeats(t *testing.T) {
	network := &heartbeats{}
	g := &guard{Transport: network, closed: make(chan struct{})}
	begun, written := make(chan struct{}), 0
	g.SetHeartbeatHandler(func(raft.RPC) {
		close(begun)
		<-g.closed
		written++
	})
	go network.handle(raft.RPC{})
	<-begun
	if err := g.Close(); err != nil || written != 1 {
		t.Errorf("closed with %v, %d written", err, written)
	}
	responses := make(chan raft.RPCResponse, 1)
	network.handle(raft.RPC{RespChan: responses})
	if r := <-responses; r.Error == nil || written != 1 {
		t.Errorf("a later one: %v, %d written", r.Error, written)
	}
}
