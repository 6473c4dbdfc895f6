package command

import (
	"bytes"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// Nearly all commands take or release a lock. This file writes and reads these without protobuf, which takes three times as long. Tests compare
// every byte with what protobuf writes. Commands that are not plain (sets, fields that this version does not know) go through protobuf.

// Fields of Entry, Command, Acquire and Release, in the order in which they are written.
const (
	entryVersion  = 1
	entryTime     = 2
	entryCommands = 3
	entryTerm     = 4

	commandAcquire = 1
	commandRelease = 2

	acquireName      = 1
	acquireKey       = 2
	acquireSession   = 3
	acquireTTL       = 4
	acquireWait      = 5
	acquireMode      = 6
	acquireSlots     = 7
	acquireOwner     = 8
	acquireMetadata  = 9
	acquireLockDelay = 10
	acquireRequestID = 11
	acquireRequest   = 12

	releaseName    = 1
	releaseKey     = 2
	releaseSession = 3
	releaseRequest = 4
)

// plainOp is what a plain command has in it.
type plainOp interface {
	plainSize() int
	append(b []byte) []byte
}

// plain returns the field of Command in which c is, and what is in it, or 0 if c is not plain.
func (c *Command) plain() (protowire.Number, plainOp) {
	if len(c.unknownFields) > 0 {
		return 0, nil
	}
	switch op := c.GetOp().(type) {
	case *Command_Acquire:
		if a := op.Acquire; a != nil && len(a.unknownFields) == 0 && a.isPlain() {
			return commandAcquire, a
		}
	case *Command_Release:
		if r := op.Release; r != nil && len(r.unknownFields) == 0 && r.Used == nil {
			return commandRelease, r
		}
	}
	return 0, nil
}

// isPlain reports whether a has none of the fields that came after version 1.
func (a *Acquire) isPlain() bool {
	return len(a.GetSet()) == 0 && a.GetTake() == 0 && a.GetAsked() == 0 && a.GetPer() == 0
}

// Size returns how many bytes c takes when it is written.
func Size(c *Command) int {
	field, op := c.plain()
	if field == 0 {
		return proto.Size(c)
	}
	return protowire.SizeTag(field) + protowire.SizeBytes(op.plainSize())
}

func (a *Acquire) plainSize() int {
	n := sizeBytes(acquireName, len(a.Name)) + sizeBytes(acquireKey, len(a.Key)) + sizeBytes(acquireSession, len(a.Session)) +
		sizeVarint(acquireTTL, uint64(a.Ttl)) + sizeVarint(acquireWait, uint64(a.Wait)) + sizeVarint(acquireMode, uint64(a.Mode)) +
		sizeVarint(acquireSlots, uint64(a.Slots)) + sizeBytes(acquireOwner, len(a.Owner)) + sizeBytes(acquireMetadata, len(a.Metadata)) +
		sizeVarint(acquireLockDelay, uint64(a.LockDelay)) + sizeVarint(acquireRequest, a.Request)
	if a.RequestId != 0 {
		n += protowire.SizeTag(acquireRequestID) + protowire.SizeFixed64()
	}
	return n
}

func (r *Release) plainSize() int {
	return sizeBytes(releaseName, len(r.Name)) + sizeBytes(releaseKey, len(r.Key)) + sizeBytes(releaseSession, len(r.Session)) +
		sizeVarint(releaseRequest, r.Request)
}

// sizeCommands returns the size of a repeated field of commands.
func sizeCommands(field protowire.Number, cmds []*Command) (n int) {
	for _, c := range cmds {
		n += protowire.SizeTag(field) + protowire.SizeBytes(Size(c))
	}
	return n
}

// appendCommands appends a repeated field of commands.
func appendCommands(b []byte, field protowire.Number, cmds []*Command) (_ []byte, err error) {
	for _, c := range cmds {
		if in, op := c.plain(); in != 0 {
			if !validTexts(c) {
				return nil, errNotUTF8
			}
			n := op.plainSize()
			b = appendPrefix(b, field, protowire.SizeTag(in)+protowire.SizeBytes(n))
			b = op.append(appendPrefix(b, in, n))
			continue
		}
		b = appendPrefix(b, field, proto.Size(c))
		if b, err = (proto.MarshalOptions{UseCachedSize: true}).MarshalAppend(b, c); err != nil {
			return nil, err
		}
	}
	return b, nil
}

func (a *Acquire) append(b []byte) []byte {
	b = appendText(b, acquireName, a.Name)
	b = appendText(b, acquireKey, a.Key)
	b = appendText(b, acquireSession, a.Session)
	b = appendVarint(b, acquireTTL, uint64(a.Ttl))
	b = appendVarint(b, acquireWait, uint64(a.Wait))
	b = appendVarint(b, acquireMode, uint64(a.Mode))
	b = appendVarint(b, acquireSlots, uint64(a.Slots))
	b = appendText(b, acquireOwner, a.Owner)
	b = appendText(b, acquireMetadata, a.Metadata)
	b = appendVarint(b, acquireLockDelay, uint64(a.LockDelay))
	if a.RequestId != 0 {
		b = protowire.AppendFixed64(protowire.AppendTag(b, acquireRequestID, protowire.Fixed64Type), a.RequestId)
	}
	return appendVarint(b, acquireRequest, a.Request)
}

func (r *Release) append(b []byte) []byte {
	b = appendText(b, releaseName, r.Name)
	b = appendText(b, releaseKey, r.Key)
	b = appendText(b, releaseSession, r.Session)
	return appendVarint(b, releaseRequest, r.Request)
}

// appendText appends a field, unless it is empty, which is not written.
func appendText(b []byte, field protowire.Number, s string) []byte {
	if s == "" {
		return b
	}
	return append(appendPrefix(b, field, len(s)), s...)
}

// parseCommand reads a command.
func parseCommand(b []byte) (*Command, error) {
	if c := parsePlainCommand(b); c != nil {
		return c, nil
	}
	c := &Command{}
	return c, proto.Unmarshal(b, c)
}

// parsePlainCommand returns nil for everything but a plain command as it would be written here.
func parsePlainCommand(b []byte) *Command {
	var buf [512]byte
	again := buf[:0]
	// What was passed over, cut off or written in another way shows when it is written again.
	in := plainReader{b: b}
	var c *Command
	if body := in.bytes(commandAcquire); body != nil {
		c = parseAcquire(body)
		again = c.GetAcquire().append(appendPrefix(again, commandAcquire, len(body)))
	} else if body := in.bytes(commandRelease); body != nil {
		c = parseRelease(body)
		again = c.GetRelease().append(appendPrefix(again, commandRelease, len(body)))
	}
	if c == nil || !bytes.Equal(again, b) || !validTexts(c) {
		return nil
	}
	return c
}

func parseAcquire(body []byte) *Command {
	var all struct {
		command Command
		op      Command_Acquire
		acquire Acquire
	}
	in, a := plainReader{b: body}, &all.acquire
	a.Name, a.Key, a.Session = in.text(acquireName), in.text(acquireKey), in.text(acquireSession)
	a.Ttl, a.Wait = int64(in.varint(acquireTTL)), int64(in.varint(acquireWait))
	a.Mode, a.Slots = Mode(in.varint(acquireMode)), uint32(in.varint(acquireSlots))
	a.Owner, a.Metadata = in.text(acquireOwner), in.text(acquireMetadata)
	a.LockDelay = int64(in.varint(acquireLockDelay))
	a.RequestId = in.fixed64(acquireRequestID)
	a.Request = in.varint(acquireRequest)
	all.op.Acquire = a
	all.command.Op = &all.op
	return &all.command
}

func parseRelease(body []byte) *Command {
	var all struct {
		command Command
		op      Command_Release
		release Release
	}
	in, r := plainReader{b: body}, &all.release
	r.Name, r.Key, r.Session = in.text(releaseName), in.text(releaseKey), in.text(releaseSession)
	r.Request = in.varint(releaseRequest)
	all.op.Release = r
	all.command.Op = &all.op
	return &all.command
}

func (r *plainReader) text(field protowire.Number) string { return string(r.bytes(field)) }

// parseEntry reads an entry, in whatever order its fields are.
func parseEntry(b []byte) (*Entry, error) {
	e := &Entry{}
	for rest := b; len(rest) > 0; {
		field, typ, n := protowire.ConsumeTag(rest)
		if n < 0 {
			return nil, protowire.ParseError(n)
		}
		value := rest[n:]
		switch {
		case field == entryCommands && typ == protowire.BytesType:
			body, n := protowire.ConsumeBytes(value)
			if n < 0 {
				return nil, protowire.ParseError(n)
			}
			c, err := parseCommand(body)
			if err != nil {
				return nil, err
			}
			e.Commands, rest = append(e.Commands, c), value[n:]
		case typ == protowire.VarintType && (field == entryVersion || field == entryTime || field == entryTerm):
			v, n := protowire.ConsumeVarint(value)
			if n < 0 {
				return nil, protowire.ParseError(n)
			}
			e.set(field, v)
			rest = value[n:]
		default:
			return nil, errUnknownEntryField
		}
	}
	return e, nil
}

func (e *Entry) set(field protowire.Number, v uint64) {
	switch field {
	case entryVersion:
		e.Version = uint32(v)
	case entryTime:
		e.Time = int64(v)
	case entryTerm:
		e.Term = v
	}
}

// appendEntry appends e.
func appendEntry(b []byte, e *Entry) ([]byte, error) {
	b = appendVarint(b, entryVersion, uint64(e.Version))
	b = appendVarint(b, entryTime, uint64(e.Time))
	b, err := appendCommands(b, entryCommands, e.Commands)
	return appendVarint(b, entryTerm, e.Term), err
}

// maxEntryHead is the most that an entry takes besides its commands.
const maxEntryHead = 3 * (1 + 10)

// Fields of PeerRequest and Forward.
const (
	requestVersionField = 1
	requestForward      = 2
	forwardCommands     = 1
	forwardAccess       = 2
)

// encodeForward writes a request that forwards commands and nothing else.
func encodeForward(version uint32, f *Forward) ([]byte, error) {
	n := sizeCommands(forwardCommands, f.Commands) + sizeVarint(forwardAccess, f.Access)
	b := make([]byte, 0, n+maxEntryHead)
	b = appendVarint(b, requestVersionField, uint64(version))
	b, err := appendCommands(appendPrefix(b, requestForward, n), forwardCommands, f.Commands)
	return appendVarint(b, forwardAccess, f.Access), err
}

// parseForward returns nil for everything but a request that forwards commands, as it is written here.
func parseForward(b []byte) *PeerRequest {
	in := plainReader{b: b}
	f, r := &Forward{}, &PeerRequest{Version: uint32(in.varint(requestVersionField))}
	body := in.bytes(requestForward)
	if body == nil || len(in.b) > 0 {
		return nil
	}
	for len(body) > 0 {
		in := plainReader{b: body}
		raw := in.bytes(forwardCommands)
		if raw == nil {
			if f.Access = in.varint(forwardAccess); f.Access == 0 || len(in.b) > 0 {
				return nil
			}
			break
		}
		c, err := parseCommand(raw)
		if err != nil {
			return nil
		}
		f.Commands, body = append(f.Commands, c), in.b
	}
	r.Op = &PeerRequest_Forward{Forward: f}
	return r
}
