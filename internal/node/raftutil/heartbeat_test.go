package raftutil

import (
	"testing"

	"github.com/hashicorp/raft"
)

// heartbeats is a transport over which only heartbeats come.
type heartbeats struct {
	raft.Transport
	answer func(raft.RPC)
}

func (h *heartbeats) SetHeartbeatHandler(answer func(raft.RPC)) { h.answer = answer }

// The log is closed after the guard. A heartbeat that Raft answers meanwhile may have to be written there.
func TestGuardWaitsForHeartbeats(t *testing.T) {
	network := &heartbeats{}
	g := &guard{Transport: network, closed: make(chan struct{})}
	begun, written := make(chan struct{}), 0
	g.SetHeartbeatHandler(func(raft.RPC) {
		close(begun)
		<-g.closed
		written++
	})
	go network.answer(raft.RPC{})
	<-begun
	if err := g.Close(); err != nil || written != 1 {
		t.Errorf("closed with %v, %d written", err, written)
	}
	answer := make(chan raft.RPCResponse, 1)
	network.answer(raft.RPC{RespChan: answer})
	if r := <-answer; r.Error == nil || written != 1 {
		t.Errorf("a later one: %v, %d written", r.Error, written)
	}
}
