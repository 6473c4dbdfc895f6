package command

import (
	"bytes"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// eachFrequentField returns a command for each field of each frequent operation.
func eachFrequentField(t *testing.T) (cmds []*Command) {
	for _, number := range []protoreflect.FieldNumber{opAcquire, opRelease, opRenew} {
		_, op := newFrequent(number)
		eachField(op.ProtoReflect().Descriptor(), nil, func(path []protoreflect.FieldDescriptor) {
			c, op := newFrequent(number)
			m, last := op.ProtoReflect(), path[len(path)-1]
			for _, f := range path[:len(path)-1] {
				m = enter(m, f)
			}
			switch {
			case last.Message() != nil:
				enter(m, last)
			case last.IsList():
				m.Mutable(last).List().Append(nonZero(t, last))
			default:
				m.Set(last, nonZero(t, last))
			}
			cmds = append(cmds, c)
		})
	}
	return cmds
}

func TestFrequentCommandsMatchTheGeneralPath(t *testing.T) {
	for _, c := range append(eachFrequentField(t), everyCommand()...) {
		if got, want := Current.Of(c), Current.versionByReflection(c); got != want {
			t.Errorf("%v: got version %d, want %d", c, got, want)
		}
		if got, want := Size(c), proto.Size(c); got != want {
			t.Errorf("%v: got size %d, want %d", c, got, want)
		}
		for version := range uint32(Version + 2) {
			e := &Entry{Version: version, Term: uint64(version), Time: -int64(version), Commands: []*Command{c, c}}
			want, err := proto.Marshal(e)
			if got, _ := Encode(e); err != nil || !bytes.Equal(got, want) {
				t.Fatalf("%v: got the encoding %x, want %x, %v", e, got, want, err)
			}
			if valid := version >= Current.Of(c) && version <= Version; compareDecoders(t, want) != valid {
				t.Errorf("%v: decodeUsual must accept it if and only if it is valid", e)
			}
		}
	}
}

// compareDecoders reports whether decodeUsual accepts data, and checks its result if so.
func compareDecoders(t *testing.T, data []byte) bool {
	t.Helper()
	got := Current.decodeUsual(data)
	if want, err := Current.decodeGeneral(data); got != nil && (err != nil || !proto.Equal(got, want)) {
		t.Fatalf("%x: got %v, but the general decoder has %v, %v", data, got, want, err)
	}
	return got != nil
}

func FuzzDecodeUsual(f *testing.F) {
	for _, c := range everyCommand() {
		f.Add(mustEncode(f, c, c))
	}
	f.Fuzz(func(t *testing.T, data []byte) { compareDecoders(t, data) })
}

// Changing one byte turns fields into unknown ones, changes wire types, and moves boundaries.
func TestDecodersAgreeOnCorruptEntries(t *testing.T) {
	data := mustEncode(t, cycleCommands(1)...)
	for i := range data {
		compareDecoders(t, data[:i])
		for b := range 256 {
			changed := bytes.Clone(data)
			changed[i] = byte(b)
			compareDecoders(t, changed)
		}
	}
}

func cycleCommands(n int) (cmds []*Command) {
	const key = "01234567890123456789012345678901"
	for range n {
		cmds = append(cmds, FromAcquire(&Acquire{Name: "name", Key: key, Ttl: 30e9, RequestId: 1}), FromRelease(&Release{Name: "name", Key: key}))
	}
	return cmds
}

// A follower decodes every command, and needs one allocation for it besides its two strings.
func TestDecodeAllocations(t *testing.T) {
	cmds := cycleCommands(50)
	data := mustEncode(t, cmds...)
	if n := testing.AllocsPerRun(10, func() { _, _ = Decode(data) }) / float64(len(cmds)); n > 3.2 {
		t.Errorf("got %.1f allocations per command, want 3", n)
	}
}

// BenchmarkEntry measures what a cluster of three does with an entry of 25 cycles.
func BenchmarkEntry(b *testing.B) {
	cmds := cycleCommands(25)
	b.ReportAllocs()
	for b.Loop() {
		for _, c := range cmds {
			Size(c)
		}
		data := mustEncode(b, cmds...)
		for range 2 {
			if _, err := Decode(data); err != nil {
				b.Fatal(err)
			}
		}
	}
}
