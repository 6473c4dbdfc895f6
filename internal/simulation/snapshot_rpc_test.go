package simulation

import (
	"bytes"
	"errors"
	"io"

	"github.com/hashicorp/raft"
)

// InstallSnapshot sends a snapshot. If the link fails meanwhile, the receiver gets only the first
// half.
func (e *endpoint) InstallSnapshot(_ raft.ServerID, to raft.ServerAddress, args *raft.InstallSnapshotRequest,
	resp *raft.InstallSnapshotResponse, data io.Reader,
) error {
	if err := e.net.world.sending(e.process, args); err != nil {
		return err
	}
	content, err := io.ReadAll(data)
	if err != nil {
		return err
	}
	m := packet{kind: entries, size: len(content)}
	f := e.net.route(e.addr, string(to), m)
	if f.refused {
		return errors.New("connection refused")
	}
	a := *args
	got := make(chan raft.RPCResponse, 2)
	if !f.lost {
		if torn := e.net.route(e.addr, string(to), m); torn.lost {
			content = content[:len(content)/2]
		}
		e.net.count.add("snapshots sent", 1)
		go e.deliver(f, f.delay, raft.RPC{Command: &a, Reader: bytes.NewReader(content)}, got)
	}
	r, err := e.await(got, f.to.process, rpcTimeout)
	if err != nil {
		return err
	}
	*resp = *r.(*raft.InstallSnapshotResponse)
	if resp.Success {
		e.net.mu.Lock()
		e.net.installed[installation{e.process, f.to.process, args.LastLogIndex}]++
		e.net.mu.Unlock()
	}
	return nil
}

// A node that has installed a snapshot should then accept entries, and not need it again.
const maxInstallations = 10

// checkInstallations reports nodes that were sent the same snapshot over and over (L2).
func (w *world) checkInstallations() {
	w.net.mu.Lock()
	defer w.net.mu.Unlock()
	for i, times := range w.net.installed {
		if times > maxInstallations {
			w.violated("L2", "%s has sent the snapshot of entry %d to %s %d times", i.from.machine.name, i.index, i.to.machine.name, times)
		}
	}
}
