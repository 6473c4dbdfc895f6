package peer

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// Frame types.
const (
	frameRequest = 1 + iota
	frameResponse
	frameFailure   // a response that carries the text of a RemoteError
	frameCancel    // the caller has canceled a request
	frameHeartbeat // the sender is alive
)

// A frame consists of its type (1 byte), the call ID (8), the payload length (4) and the payload.
// Numbers are big-endian.
const frameHead = 1 + 8 + 4

type frame struct {
	kind     uint8
	id       uint64
	payload  []byte
	call     *call // outgoing requests only
	reserved int   // outgoing responses only: bytes to release once written
	acquired bool  // whether the frame holds semaphore capacity
}

var errFrame = errors.New("invalid frame")

func putFrameHead(b *[frameHead]byte, f *frame) {
	b[0] = f.kind
	binary.BigEndian.PutUint64(b[1:], f.id)
	binary.BigEndian.PutUint32(b[9:], uint32(len(f.payload)))
}

// parseFrameHead validates the type and the size, before any memory is allocated for the payload.
func parseFrameHead(b *[frameHead]byte) (f frame, size int, err error) {
	f.kind, f.id = b[0], binary.BigEndian.Uint64(b[1:])
	n := binary.BigEndian.Uint32(b[9:])
	limit := uint32(0)
	switch f.kind {
	case frameRequest, frameResponse:
		limit = MaxPayload
	case frameFailure:
		limit = maxErrorText
	case frameCancel, frameHeartbeat:
	default:
		return f, 0, fmt.Errorf("%w: kind %d", errFrame, f.kind)
	}
	if n > limit {
		return f, 0, fmt.Errorf("%w: kind %d with %d bytes", errFrame, f.kind, n)
	}
	return f, int(n), nil
}
