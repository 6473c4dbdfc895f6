package raftutil

import (
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// These are the library's types that cross the package's boundary. They are plain data, or
// interfaces that other packages implement. None gives access to a running Raft instance.
type (
	// ID identifies a member; see [ServerID].
	ID = raft.ServerID
	// Address is where a member is reached.
	Address = raft.ServerAddress
	// Server is a member. Its Suffrage is Voter or Nonvoter.
	Server = raft.Server
	// Configuration lists the members.
	Configuration = raft.Configuration
	// Entry is an entry of the Raft log.
	Entry = raft.Log

	// FSM is the state machine to which committed commands are applied.
	FSM = raft.FSM
	// FSMSnapshot is a state of the FSM that can be written while further commands are applied.
	FSMSnapshot = raft.FSMSnapshot
	// SnapshotSink receives an FSMSnapshot.
	SnapshotSink = raft.SnapshotSink

	// Transport carries Raft's messages.
	Transport = raft.Transport
	// Logger is the interface through which a Transport logs.
	Logger = hclog.Logger
)

// The values of Server.Suffrage.
const (
	Voter    = raft.Voter
	Nonvoter = raft.Nonvoter
)

// Errors of [Engine.Snapshot] that are not failures.
var (
	ErrNothingNewToSnapshot = raft.ErrNothingNewToSnapshot
	ErrShutdown             = raft.ErrRaftShutdown
)
