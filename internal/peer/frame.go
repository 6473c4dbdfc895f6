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

func putFrameHead(head *[frameHead]byte, msg *frame) {
	head[0] = msg.kind
	binary.BigEndian.PutUint64(head[1:], msg.id)
	binary.BigEndian.PutUint32(head[9:], uint32(len(msg.payload)))
}

// parseFrameHead validates the type and the size, before any memory is allocated for the payload.
func parseFrameHead(head *[frameHead]byte) (msg frame, size int, err error) {
	msg.kind, msg.id = head[0], binary.BigEndian.Uint64(head[1:])
	length := binary.BigEndian.Uint32(head[9:])

	limit := uint32(0)
	switch msg.kind {
	case frameRequest, frameResponse:
		limit = MaxPayload
	case frameFailure:
		limit = maxErrorText
	case frameCancel, frameHeartbeat:
	default:
		return msg, 0, fmt.Errorf("%w: kind %d", errFrame, msg.kind)
	}

	if length > limit {
		return msg, 0, fmt.Errorf("%w: kind %d with %d bytes", errFrame, msg.kind, length)
	}
	return msg, int(length), nil
}
