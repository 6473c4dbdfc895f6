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

// EncodeRequest sets the version of r and serializes it.
func EncodeRequest(r *PeerRequest) ([]byte, error) {
	r.Version = requestVersion
	out, err := proto.Marshal(r)
	if err != nil {
		return nil, fmt.Errorf("encode request: %w", err)
	}
	return out, nil
}

// DecodeRequest parses a request from another node. It rejects newer protocol versions.
func DecodeRequest(data []byte) (*PeerRequest, error) {
	r := &PeerRequest{}
	if err := proto.Unmarshal(data, r); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNotUnderstood, err)
	}
	if r.GetVersion() < 1 || r.GetVersion() > PeerVersion {
		return nil, fmt.Errorf("%w: the request uses peer protocol version %d, but this node supports only 1 to %d; upgrade this node", ErrNotUnderstood, r.GetVersion(), PeerVersion)
	}
	if f := r.GetForward(); f != nil {
		if len(f.GetCommands()) > MaxCommandsPerEntry {
			return nil, fmt.Errorf("%w: the request forwards %d commands, but the limit is %d", ErrNotUnderstood, len(f.GetCommands()), MaxCommandsPerEntry)
		}
		for _, c := range f.GetCommands() {
			if err := checkKnown(c); err != nil {
				return nil, fmt.Errorf("%w: a forwarded command %w", ErrNotUnderstood, err)
			}
		}
	}
	return r, nil
}
