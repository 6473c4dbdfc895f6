package raftutil

import (
	"strings"

	"github.com/hashicorp/raft"
)

// InstancePrefixLen is the number of characters of the instance ID in a server ID.
const InstancePrefixLen = 8

// ServerID returns the Raft server ID of a node: its name and a prefix of the ID of its data
// directory. A node that has lost its disk is therefore a new server, even under its old name, and
// cannot vote in place of its former self.
func ServerID(name, instance string) raft.ServerID {
	return raft.ServerID(name + "." + instance[:min(InstancePrefixLen, len(instance))])
}

// SplitServerID returns the node name and the instance prefix in id.
func SplitServerID(id raft.ServerID) (name, instance string) {
	name, instance, _ = strings.Cut(string(id), ".")
	return name, instance
}

// NodeName returns the node name in id.
func NodeName(id raft.ServerID) string {
	name, _ := SplitServerID(id)
	return name
}
