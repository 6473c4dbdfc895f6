package command

import (
	"bytes"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// The protobuf library handles Command's oneof by reflection, and so do the checks for unknown and
// newer fields. That costs more than the operation inside, and every node pays it for every
// command. For the frequent operations, this file therefore reads and writes the envelope itself,
// and finds an operation's version from the field numbers in its encoding.
//
// The operations themselves still go through protobuf, so a new field needs no code here. The tests
// compare every function with the general path.

// The field numbers of Entry, and of the frequent operations in Command.
const (
	entryVersion, entryTime, entryCommands, entryTerm = 1, 2, 3, 4

	opAcquire, opRelease, opRenew = 1, 2, 3
)

// frequentOp returns the operation inside cmd and its field number, or nil if it is not a frequent
// one.
func frequentOp(cmd *Command) (protowire.Number, proto.Message) {
	if cmd == nil || len(cmd.unknownFields) > 0 {
		return 0, nil
	}

	switch op := cmd.Op.(type) {
	case *Command_Acquire:
		return opAcquire, op.Acquire
	case *Command_Release:
		return opRelease, op.Release
	case *Command_Renew:
		return opRenew, op.Renew
	}
	return 0, nil
}

// newFrequent is the inverse of frequentOp. It returns a command with an empty operation.
func newFrequent(number protowire.Number) (*Command, proto.Message) {
	switch number {
	case opAcquire:
		cmd, oneof, op := allocate[Command_Acquire, Acquire]()
		cmd.Op, oneof.Acquire = oneof, op
		return cmd, op
	case opRelease:
		cmd, oneof, op := allocate[Command_Release, Release]()
		cmd.Op, oneof.Release = oneof, op
		return cmd, op
	case opRenew:
		cmd, oneof, op := allocate[Command_Renew, Renew]()
		cmd.Op, oneof.Renew = oneof, op
		return cmd, op
	}
	return nil, nil
}

// allocate returns the three parts of a command from one allocation.
func allocate[Oneof, Op any]() (*Command, *Oneof, *Op) {
	parts := new(struct {
		command Command
		oneof   Oneof
		op      Op
	})
	return &parts.command, &parts.oneof, &parts.op
}

// scratch holds buffers for encodings that are needed only briefly.
var scratch = sync.Pool{New: func() any { return new([]byte) }}

// Size returns the encoded size of cmd in bytes.
func Size(cmd *Command) int {
	if number, op := frequentOp(cmd); op != nil {
		return protowire.SizeTag(number) + protowire.SizeBytes(proto.Size(op))
	}
	return proto.Size(cmd)
}

// marshalEntry returns the same bytes as proto.Marshal, but omits unknown fields of entry itself.
func marshalEntry(entry *Entry) (_ []byte, err error) {
	out, body := scratch.Get().(*[]byte), scratch.Get().(*[]byte)
	defer scratch.Put(out)
	defer scratch.Put(body)

	buf := appendVarint(
		appendVarint((*out)[:0], entryVersion, uint64(entry.GetVersion())),
		entryTime, uint64(entry.GetTime()))
	for _, cmd := range entry.GetCommands() {
		number, op := frequentOp(cmd)
		if op == nil {
			op = cmd
		}
		if *body, err = (proto.MarshalOptions{}).MarshalAppend((*body)[:0], op); err != nil {
			return nil, err
		}

		buf = protowire.AppendTag(buf, entryCommands, protowire.BytesType)
		// A frequent operation was encoded alone, so the Command around it is written here.
		if number != 0 {
			buf = protowire.AppendVarint(buf, uint64(protowire.SizeTag(number)+protowire.SizeBytes(len(*body))))
			buf = protowire.AppendTag(buf, number, protowire.BytesType)
		}
		buf = protowire.AppendBytes(buf, *body)
	}

	*out = appendVarint(buf, entryTerm, entry.GetTerm())
	return bytes.Clone(*out), nil
}

// decodeUsual decodes a valid entry whose fields are in the order in which Encode writes them. It
// returns nil for anything else, and the general decoder then finds out what is wrong.
func (s *Schema) decodeUsual(data []byte) *Entry {
	in := plainReader{b: data}
	entry := &Entry{Version: uint32(in.varint(entryVersion)), Time: int64(in.varint(entryTime))}

	for raw := in.bytes(entryCommands); raw != nil; raw = in.bytes(entryCommands) {
		cmd := s.decodeFrequent(raw, entry.Version)
		if cmd == nil {
			cmd = new(Command)
			if proto.Unmarshal(raw, cmd) != nil || s.checkCommand(cmd, entry.Version) != nil {
				return nil
			}
		}

		entry.Commands = append(entry.Commands, cmd)
		if len(entry.Commands) > MaxCommandsPerEntry {
			return nil
		}
	}

	entry.Term = in.varint(entryTerm)
	if len(in.b) > 0 || in.malformed || s.CheckVersion(entry.Version) != nil {
		return nil
	}
	return entry
}

// decodeFrequent returns nil unless raw is a valid, frequent command of at most the given version.
func (s *Schema) decodeFrequent(raw []byte, version uint32) *Command {
	number, wireType, tagSize := protowire.ConsumeTag(raw)
	if tagSize < 0 || wireType != protowire.BytesType {
		return nil
	}
	body, bodySize := protowire.ConsumeBytes(raw[tagSize:])
	if bodySize < 0 || tagSize+bodySize != len(raw) {
		return nil
	}
	if required, ok := s.versionOfEncoded(number, body); !ok || required > version {
		return nil
	}

	cmd, op := newFrequent(number)
	// A known field with the wrong wire type ends up among the unknown ones.
	if (proto.UnmarshalOptions{Merge: true}).Unmarshal(body, op) != nil || len(op.ProtoReflect().GetUnknown()) > 0 {
		return nil
	}
	return cmd
}

// versionOfFrequent is like Of. ok is false if cmd needs the general path.
func (s *Schema) versionOfFrequent(cmd *Command) (version uint32, ok bool) {
	number, op := frequentOp(cmd)
	if op == nil {
		return 0, false
	}

	buf := scratch.Get().(*[]byte)
	defer scratch.Put(buf)
	var err error
	if *buf, err = (proto.MarshalOptions{}).MarshalAppend((*buf)[:0], op); err != nil {
		return 0, false
	}
	return s.versionOfEncoded(number, *buf)
}

// versionOfEncoded returns the version that a frequent operation requires. ok is false if the
// numbers of its fields do not determine that.
func (s *Schema) versionOfEncoded(op protowire.Number, body []byte) (version uint32, ok bool) {
	if op > opRenew {
		return 0, false
	}

	since := s.frequent()[op]
	version = since[ofOperation]
	for len(body) > 0 {
		number, _, size := protowire.ConsumeField(body)
		if size < 0 || int(number) >= len(since) || since[number] == 0 {
			return 0, false
		}
		version = max(version, since[number])
		body = body[size:]
	}
	return version, true
}

// frequentVersions has a list for each frequent operation, with the version of each field at that
// field's number. It has 0 for fields whose version depends on their value.
type frequentVersions [opRenew + 1][]uint32

// ofOperation is the index of the operation's own version in such a list. Field numbers start at 1.
const ofOperation = 0

func newFrequentVersions(since sinceFunc) *frequentVersions {
	var all frequentVersions
	for _, number := range []protoreflect.FieldNumber{opAcquire, opRelease, opRenew} {
		op := (&Command{}).ProtoReflect().Descriptor().Fields().ByNumber(number)
		versions := []uint32{ofOperation: max(1, since(op))}
		fields := op.Message().Fields()
		for i := range fields.Len() {
			field := fields.Get(i)
			for len(versions) <= int(field.Number()) {
				versions = append(versions, 0)
			}
			if field.Message() == nil && (field.Enum() == nil || len(versionedValues(field.Enum(), since)) == 0) {
				versions[field.Number()] = max(1, since(field))
			}
		}
		all[number] = versions
	}
	return &all
}
