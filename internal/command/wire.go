package command

import (
	"fmt"

	"google.golang.org/protobuf/proto"
)

// PeerVersion is the newest version of the protocol between nodes that this server supports. It is
// incremented when the meaning of a request changes. A new kind of request needs no new version,
// because older nodes reject it.
const PeerVersion = 1

// requestVersion is the protocol version that requests declare. It is the oldest sufficient one, so
// that nodes understand each other during a rolling upgrade.
const requestVersion = 1

// EncodeRequest sets the version of req and serializes it.
func EncodeRequest(req *PeerRequest) ([]byte, error) {
	req.Version = requestVersion
	data, err := proto.Marshal(req)
	if err != nil {
		return nil, fmt.Errorf("encode request: %w", err)
	}
	return data, nil
}

// DecodeRequest parses a request from another node. It rejects newer protocol versions.
func DecodeRequest(data []byte) (*PeerRequest, error) {
	req := &PeerRequest{}
	if err := proto.Unmarshal(data, req); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNotUnderstood, err)
	}
	if req.GetVersion() < 1 || req.GetVersion() > PeerVersion {
		return nil, fmt.Errorf(
			"%w: the request uses peer protocol version %d, but this node supports only 1 to %d; upgrade this node",
			ErrNotUnderstood, req.GetVersion(), PeerVersion)
	}

	if forward := req.GetForward(); forward != nil {
		if len(forward.GetCommands()) > MaxCommandsPerEntry {
			return nil, fmt.Errorf("%w: the request forwards %d commands, but the limit is %d",
				ErrNotUnderstood, len(forward.GetCommands()), MaxCommandsPerEntry)
		}
		for _, cmd := range forward.GetCommands() {
			if err := checkKnown(cmd); err != nil {
				return nil, fmt.Errorf("%w: a forwarded command %w", ErrNotUnderstood, err)
			}
		}
	}
	return req, nil
}
