package raftutil

import (
	"testing"

	"github.com/hashicorp/raft"
)

// heartbeats is a transport that delivers only heartbeats.
type heartbeats struct {
	raft.Transport
	answer func(raft.RPC)
}

func (h *heartbeats) SetHeartbeatHandler(answer func(raft.RPC)) { h.answer = answer }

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
