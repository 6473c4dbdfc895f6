// Package command defines the protobuf messages of the Raft log and of snapshots (command.proto)
// and of the protocol between nodes (wire.proto). It also implements the versioning rule that keeps
// an old server from misreading a newer log; see [Version].
package command

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Size limits of one entry. A server never writes a larger entry, and rejects one when reading.
const (
	MaxCommandsPerEntry = 1024
	MaxEntryBytes       = 8 << 20
)

// ErrNotUnderstood means that an entry is malformed or was written by a newer server. Such an entry
// must never be skipped: a replica that skips what the others apply diverges from them.
var ErrNotUnderstood = errors.New("log entry not understood")

var (
	errUnknownCommand = errors.New("is of a kind that this server does not know")
	errUnknownField   = errors.New("has a field that this server does not know")
	errNotUTF8        = errors.New("contains a string that is not valid UTF-8")
)

// Encode serializes e. It fails if a string is not valid UTF-8; use Check to find such a command
// before it is batched with others.
func Encode(e *Entry) ([]byte, error) {
	out, err := marshalEntry(e)
	if err != nil {
		return nil, fmt.Errorf("encode entry: %w", err)
	}
	return out, nil
}

// Check returns an error unless c can be encoded: it must have an operation, and all its strings
// must be valid UTF-8.
func Check(c *Command) (err error) {
	if c.GetOp() == nil {
		return errUnknownCommand
	}
	// A trial encoding is faster than visiting the strings by reflection.
	buf := scratch.Get().(*[]byte)
	defer scratch.Put(buf)
	if *buf, err = (proto.MarshalOptions{}).MarshalAppend((*buf)[:0], unwrapFrequent(c)); err != nil {
		return errNotUTF8
	}
	return nil
}

// unwrapFrequent returns the operation inside c if it is a frequent one, and otherwise c. Encoding
// the oneof takes reflection, which costs as much as the operation itself.
func unwrapFrequent(c *Command) proto.Message {
	if _, op := frequentOp(c); op != nil {
		return op
	}
	if op := c.GetConditional(); op != nil {
		return op
	}
	return c
}

// checkKnown returns an error if c contains anything that this version does not know.
func checkKnown(c *Command) error {
	m := opMessage(c)
	if m == nil {
		return errUnknownCommand
	}
	if len(c.unknownFields) > 0 || hasUnknownFields(m) {
		return errUnknownField
	}
	return nil
}

// opMessage returns the operation inside c, or nil if there is none.
func opMessage(c *Command) protoreflect.Message {
	m := c.ProtoReflect()
	op := m.WhichOneof(m.Descriptor().Oneofs().Get(0))
	if op == nil {
		return nil
	}
	return m.Get(op).Message()
}

// hasUnknownFields reports whether m or any message inside it has unknown fields.
func hasUnknownFields(m protoreflect.Message) bool {
	if len(m.GetUnknown()) > 0 {
		return true
	}
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		switch f := fields.Get(i); {
		case f.Message() == nil || !m.Has(f):
		case !f.IsList():
			if hasUnknownFields(m.Get(f).Message()) {
				return true
			}
		default:
			for list, j := m.Get(f).List(), 0; j < list.Len(); j++ {
				if hasUnknownFields(list.Get(j).Message()) {
					return true
				}
			}
		}
	}
	return false
}
