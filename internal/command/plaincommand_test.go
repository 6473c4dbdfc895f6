package command

import (
	"bytes"
	"errors"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// somePlain returns a command whose fields are absent, small or as large as they can be.
func somePlain(r *rand.Rand) *Command {
	text := func() string {
		return []string{"", "a", "mañana/🔒", strings.Repeat("k", 32), strings.Repeat("x", 127), strings.Repeat("y", 300), strings.Repeat("z", 20_000)}[r.IntN(7)]
	}
	number := func() int64 {
		return []int64{0, 0, 1, 127, 128, 1 << 35, math.MaxInt64, -1, math.MinInt64}[r.IntN(9)]
	}
	if r.IntN(2) == 0 {
		return FromRelease(&Release{Name: text(), Key: text(), Session: text(), Request: uint64(number())})
	}
	return FromAcquire(&Acquire{
		Name: text(), Key: text(), Session: text(), Ttl: number(), Wait: number(), Mode: Mode(number()), Slots: uint32(number()),
		Owner: text(), Metadata: text(), LockDelay: number(), RequestId: uint64(number()), Request: uint64(number()),
	})
}

// Commands that are written by hand are what protobuf writes, and reads.
func TestPlainCommandsAreProtobuf(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	commands := append(everyKind(), FromAcquire(&Acquire{Set: []*SetMember{{Name: "a"}}}), FromAcquire(&Acquire{}), FromRelease(&Release{}), &Command{})
	for range 3000 {
		commands = append(commands, somePlain(r))
	}
	for i, c := range commands {
		want, err := proto.Marshal(c)
		if err != nil {
			t.Fatal(err)
		}
		if Size(c) != len(want) {
			t.Fatalf("%v has a size of %d, by protobuf of %d", c, Size(c), len(want))
		}
		got := parsePlainCommand(want)
		if field, _ := c.plain(); (field != 0) != (got != nil) && len(want) > 2 {
			t.Errorf("%v is plain: %t, read so: %t", c, field != 0, got != nil)
		}
		if got != nil && !proto.Equal(got, c) {
			t.Fatalf("%v is read as %v", c, got)
		}
		few := commands[i/2 : min(i/2+3, len(commands))]
		entry := &Entry{Version: 2, Time: int64(i), Term: uint64(i) << 40, Commands: few}
		sameBytes(t, entry, func() ([]byte, error) { return Encode(entry) })
		request := &PeerRequest{Version: requestVersion, Op: &PeerRequest_Forward{Forward: &Forward{Commands: few}}}
		sameBytes(t, request, func() ([]byte, error) { return EncodeRequest(request) })
	}
}

func sameBytes(t *testing.T, m proto.Message, encode func() ([]byte, error)) {
	t.Helper()
	want, err := proto.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := encode(); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("%v is written as %x, by protobuf as %x: %v", m, got, want, err)
	}
}

// Fields that this version does not know are kept.
func TestPlainCommandsKeepWhatIsUnknown(t *testing.T) {
	unknown := protowire.AppendVarint(protowire.AppendTag(nil, 999, protowire.VarintType), 1)
	for _, c := range []*Command{FromAcquire(&Acquire{Name: "a"}), FromRelease(&Release{Name: "a"})} {
		for _, m := range []protoreflect.Message{opMessage(c), c.ProtoReflect()} {
			m.SetUnknown(unknown)
			entry := &Entry{Version: 1, Commands: []*Command{c}}
			sameBytes(t, entry, func() ([]byte, error) { return Encode(entry) })
			m.SetUnknown(nil)
		}
	}
	request := &PeerRequest{Version: requestVersion, Op: &PeerRequest_Forward{Forward: &Forward{}}}
	for _, m := range []proto.Message{request, request.GetForward()} {
		m.ProtoReflect().SetUnknown(unknown)
		sameBytes(t, request, func() ([]byte, error) { return EncodeRequest(request) })
		m.ProtoReflect().SetUnknown(nil)
	}
}

func TestEncodeRefusesBadTexts(t *testing.T) {
	for _, c := range []*Command{
		FromAcquire(&Acquire{Name: "\xff"}), FromRelease(&Release{Key: "\xff"}), FromAcquire(&Acquire{Set: []*SetMember{{Name: "\xff"}}}), FromAsk(&Ask{Name: "\xff"}),
	} {
		if data, err := Encode(NewEntry(1, 1, []*Command{c})); err == nil {
			t.Errorf("%x was written", data)
		}
		if data, err := EncodeRequest(&PeerRequest{Op: &PeerRequest_Forward{Forward: &Forward{Commands: []*Command{c}}}}); err == nil {
			t.Errorf("%x was written", data)
		}
	}
}

// protobufEntry is Decode by protobuf alone.
func protobufEntry(data []byte) (*Entry, error) {
	e := &Entry{}
	if err := proto.Unmarshal(data, e); err != nil {
		return nil, err
	}
	if len(e.ProtoReflect().GetUnknown()) > 0 {
		return nil, errUnknownEntryField
	}
	for _, c := range e.GetCommands() {
		if err := checkKnown(c); err != nil {
			return nil, err
		}
		if Current.Of(c) > e.GetVersion() {
			return nil, errTooNew
		}
	}
	return e, errors.Join(Current.CheckVersion(e.GetVersion()))
}

// FuzzEntry reads the same as protobuf does, or nothing if that does not.
func FuzzEntry(f *testing.F) {
	for _, c := range everyKind() {
		data, err := proto.Marshal(&Entry{Version: 2, Time: 300, Term: 5, Commands: []*Command{c, FromRelease(&Release{Name: "a"})}})
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	for _, c := range []string{"\x0a\x03\x0a\x01\xff", "\x12\x04\x12\x02a\xc3", "\x0a\x04\x42\x02\x80a"} { // no UTF-8
		f.Add([]byte("\x08\x01\x1a" + string(rune(len(c))) + c))
	}
	f.Add([]byte{0x22, 0x00, 0x08, 0x01})             // of another type than it should have
	f.Add([]byte{0x1a, 0x04, 0x0a, 0x02, 0x0a, 0x00}) // an empty name is not written
	f.Fuzz(func(t *testing.T, data []byte) {
		want, wantErr := protobufEntry(data)
		got, err := Decode(data)
		if (err == nil) != (wantErr == nil) {
			t.Fatalf("%x: %v, by protobuf %v", data, err, wantErr)
		}
		if err == nil && !proto.Equal(got, want) {
			t.Fatalf("%x is read as %v, by protobuf as %v", data, got, want)
		}
	})
}

// FuzzForward is FuzzEntry for requests that forward commands.
func FuzzForward(f *testing.F) {
	for _, c := range everyKind() {
		data, _ := EncodeRequest(&PeerRequest{Op: &PeerRequest_Forward{Forward: &Forward{Commands: []*Command{c, FromRelease(&Release{Name: "a"})}}}})
		f.Add(data)
	}
	f.Add([]byte{0x08, 0x01, 0x12, 0x02, 0x0a, 0x00})
	f.Add([]byte{0x08, 0x01, 0x12, 0x03, 0x0a, 0x05, 0x00})
	f.Add([]byte{0x12, 0x02, 0x0a, 0x00, 0x08, 0x01})
	f.Fuzz(func(t *testing.T, data []byte) {
		got := parseForward(data)
		if got == nil {
			return
		}
		want := &PeerRequest{}
		if err := proto.Unmarshal(data, want); err != nil || !proto.Equal(got, want) {
			t.Fatalf("%x is read as %v, by protobuf as %v: %v", data, got, want, err)
		}
	})
}

func BenchmarkEntry(b *testing.B) {
	var cmds []*Command
	key := strings.Repeat("k", 32)
	for range 25 {
		cmds = append(cmds, FromAcquire(&Acquire{Name: "bench/123456", Key: key, Ttl: 30e9, RequestId: 1 << 60}), FromRelease(&Release{Name: "bench/123456", Key: key}))
	}
	e := NewEntry(7, 1<<50, cmds)
	data := mustEncode(b, cmds...)
	both := func(b *testing.B, write func() error, read func() error) {
		b.Run("write", func(b *testing.B) { each(b, write) })
		b.Run("read", func(b *testing.B) { each(b, read) })
	}
	b.Run("here", func(b *testing.B) {
		both(b, func() error { _, err := Encode(e); return err }, func() error { _, err := Decode(data); return err })
	})
	b.Run("protobuf", func(b *testing.B) {
		both(b, func() error { _, err := proto.Marshal(e); return err }, func() error { _, err := protobufEntry(data); return err })
	})
}

func each(b *testing.B, f func() error) {
	b.ReportAllocs()
	for b.Loop() {
		if err := f(); err != nil {
			b.Fatal(err)
		}
	}
}
