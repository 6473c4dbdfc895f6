package raftutil_test

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/doubledutch-lock/doubledutch/internal/node/raftutil"
	"github.com/doubledutch-lock/doubledutch/internal/storage"
)

func TestOverrideAppliesOnlyToTheAddressThatItReplaces(t *testing.T) {
	engine := raftutil.New(raftutil.Options{Store: storage.OpenVolatile(storage.Options{})})
	logged := raft.Server{ID: "n2", Address: "old"}
	engine.OverrideAddress(logged, "new")
	if got := engine.AddressOf(logged); got != "new" {
		t.Errorf("got the address %q, want the override", got)
	}
	if got := engine.AddressOf(raft.Server{ID: "n2", Address: "newer"}); got != "newer" {
		t.Errorf("got the address %q after the log has recorded another", got)
	}

	engine.ClearOverride("n2")
	if got := engine.AddressOf(logged); got != "old" {
		t.Errorf("got the address %q after the override was cleared", got)
	}
}
