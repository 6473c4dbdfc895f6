package command

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/doubledutch-lock/doubledutch/test/golden"
)

// schemaLines describes everything that a log or snapshot of the given version can contain.
func schemaLines(version uint32) []string {
	d := describer{version: version, seen: map[protoreflect.FullName]bool{}}
	d.message((&Entry{}).ProtoReflect().Descriptor())
	d.message((&Record{}).ProtoReflect().Descriptor())
	slices.Sort(d.lines)
	return d.lines
}

type describer struct {
	version uint32
	seen    map[protoreflect.FullName]bool
	lines   []string
}

func (d *describer) includes(desc protoreflect.Descriptor) bool {
	return declaredSince(desc) <= d.version
}

func (d *describer) message(m protoreflect.MessageDescriptor) {
	if d.seen[m.FullName()] {
		return
	}
	d.seen[m.FullName()] = true
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		if !d.includes(f) {
			continue
		}
		kind := f.Kind().String()
		if sub := f.Message(); sub != nil {
			kind = string(sub.FullName())
			d.message(sub)
		}
		if e := f.Enum(); e != nil {
			kind = string(e.FullName())
			d.enum(e)
		}
		d.lines = append(d.lines, fmt.Sprintf("%s = %d %s %s", f.FullName(), f.Number(), f.Cardinality(), kind))
	}
}

func (d *describer) enum(e protoreflect.EnumDescriptor) {
	if d.seen[e.FullName()] {
		return
	}
	d.seen[e.FullName()] = true
	for i := range e.Values().Len() {
		if v := e.Values().Get(i); d.includes(v) {
			d.lines = append(d.lines, fmt.Sprintf("%s = %d", v.FullName(), v.Number()))
		}
	}
}

// renamed maps the names in released schemas to the current ones. Names are not part of the
// encoding.
var renamed = strings.NewReplacer(
	".attachment ", ".request_id ",
	"Acquire.asked ", "Acquire.polled_for ",
	".enough ", ".needed ",
	"Access.access ", "AccessToken.access_token ",
	"Access.", "AccessToken.",
	"Access\n", "AccessToken\n",
	".access ", ".access_token ",
	"_access ", "_access_token ",
)

// Released fields never change, and each new one has an added_in version. Otherwise it could be
// written while an older node would treat it as corruption.
func TestReleasedSchemaIsUnchanged(t *testing.T) {
	if golden.Updating() {
		golden.Write(t, Version, "schema.txt", []byte(strings.Join(schemaLines(Version), "\n")+"\n"))
	}
	versions := golden.Versions(t)
	if last := versions[len(versions)-1]; last > Version {
		t.Fatalf("there are golden files of version %d, and this is version %d", last, Version)
	}
	for _, v := range versions {
		want := strings.Split(strings.TrimSpace(renamed.Replace(string(golden.Read(t, v, "schema.txt")))), "\n")
		got := schemaLines(v)
		for _, line := range got {
			if !slices.Contains(want, line) {
				t.Errorf("version %d has no %q: mark it with the added_in option", v, line)
			}
		}
		for _, line := range want {
			if !slices.Contains(got, line) {
				t.Errorf("version %d has %q, which is gone or was changed", v, line)
			}
		}
	}
	if !slices.Equal(schemaLines(Version), schemaLines(math.MaxUint32)) {
		t.Errorf("an added_in option names a version above %d", Version)
	}
}

// future is an invented schema. Its version 2 adds metadata, a command, a setting and a mode, and
// version 3 adds more.
var future = NewSchema(3, map[protoreflect.FullName]uint32{
	"doubledutch.command.Acquire.metadata":         2,
	"doubledutch.command.Acquire.slots":            3,
	"doubledutch.command.Command.end_session":      2,
	"doubledutch.command.Settings.max_metadata":    3,
	"doubledutch.command.Settings.max_text_bytes":  2,
	"doubledutch.command.SHARED":                   2,
	"doubledutch.command.SomethingElse.unheard_of": 9,
})

func TestCommandVersion(t *testing.T) {
	for _, c := range []struct {
		cmd  *Command
		want uint32
	}{
		{FromAcquire(&Acquire{Name: "db"}), 1},
		{FromAcquire(&Acquire{Name: "db", Metadata: "m"}), 2},
		{FromAcquire(&Acquire{Name: "db", Slots: 1}), 3},
		{FromAcquire(&Acquire{Name: "db", Metadata: "m", Slots: 1}), 3},
		{FromAcquire(&Acquire{Name: "db", Mode: Mode_SHARED}), 2},
		{FromRelease(&Release{Name: "db"}), 1},
		{FromEndSession(&EndSession{}), 2},
		{FromConfigure(&Configure{Settings: &Settings{MaxLocks: 1}}), 1},
		{FromConfigure(&Configure{Settings: &Settings{MaxMetadata: 1}}), 3},
		{FromRaise(&Raise{Version: 1}), 2},
		{FromRaise(&Raise{Version: 5}), 5},
		{&Command{}, 1},
	} {
		if got := future.Of(c.cmd); got != c.want {
			t.Errorf("%v needs version %d, want %d", c.cmd, got, c.want)
		}
		if _, ok := c.cmd.GetOp().(*Command_Raise); !ok && Current.Of(c.cmd) != 1 {
			t.Errorf("%v needs version %d today", c.cmd, Current.Of(c.cmd))
		}
	}
}

func TestEntryDeclaresItsVersion(t *testing.T) {
	plain, news := FromRelease(&Release{Name: "db"}), FromEndSession(&EndSession{})
	if e := future.NewEntry(1, 1, []*Command{plain, plain}); e.GetVersion() != 1 {
		t.Errorf("version %d", e.GetVersion())
	}
	e := future.NewEntry(1, 1, []*Command{plain, news, plain})
	if e.GetVersion() != 2 {
		t.Errorf("version %d", e.GetVersion())
	}
	data, err := Encode(e)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := future.Decode(data); err != nil {
		t.Error(err)
	}
	if _, err := NewSchema(1, nil).Decode(data); !errors.Is(err, ErrNotUnderstood) || !strings.Contains(err.Error(), "run a newer server") {
		t.Errorf("version 1 says %v", err)
	}
	// An entry that understates its version would bypass the check.
	e.Version = 1
	if data, err = Encode(e); err != nil {
		t.Fatal(err)
	}
	if _, err := future.Decode(data); !errors.Is(err, ErrNotUnderstood) {
		t.Errorf("error %v", err)
	}
	if data, err = Encode(&Entry{Version: 1, Commands: []*Command{FromRaise(&Raise{Version: 1})}}); err != nil {
		t.Fatal(err)
	}
	if _, err := Decode(data); !errors.Is(err, ErrNotUnderstood) {
		t.Errorf("error %v", err)
	}
}

func TestTrimDropsNewerFields(t *testing.T) {
	for level, want := range map[uint32]*Settings{
		1: {MaxLocks: 1},
		2: {MaxLocks: 1, MaxTextBytes: 3},
		3: {MaxLocks: 1, MaxTextBytes: 3, MaxMetadata: 2},
	} {
		s := &Settings{MaxLocks: 1, MaxMetadata: 2, MaxTextBytes: 3}
		future.Trim(s, level)
		if !proto.Equal(s, want) {
			t.Errorf("level %d: %v", level, s)
		}
	}
}

// Validation must reach every field at every depth, both for invalid UTF-8, which would fail a
// whole entry, and for unknown fields.
func TestChecksReachEveryField(t *testing.T) {
	ops := (&Command{}).ProtoReflect().Descriptor().Oneofs().ByName("op").Fields()
	for i := range ops.Len() {
		op := ops.Get(i)
		eachField(op.Message(), nil, func(path []protoreflect.FieldDescriptor) {
			c := &Command{}
			m := c.ProtoReflect().Mutable(op).Message()
			last := path[len(path)-1]
			for _, f := range path[:len(path)-1] {
				m = enter(m, f)
			}
			switch {
			case last.Kind() == protoreflect.StringKind && last.IsList():
				m.Mutable(last).List().Append(protoreflect.ValueOfString("\xff"))
			case last.Kind() == protoreflect.StringKind:
				m.Set(last, protoreflect.ValueOfString("\xff"))
			case last.Message() == nil:
				return
			default:
				enter(m, last).SetUnknown(protowire.AppendVarint(protowire.AppendTag(nil, 999, protowire.VarintType), 1))
				if checkKnown(c) == nil {
					t.Errorf("an unknown field in %s was not detected", last.FullName())
				}
				return
			}
			if Check(c) == nil {
				t.Errorf("invalid UTF-8 in %s was not detected", last.FullName())
			}
		})
	}
}

// enter returns the message in a field, or appends one if the field is a list.
func enter(m protoreflect.Message, f protoreflect.FieldDescriptor) protoreflect.Message {
	if f.IsList() {
		return m.Mutable(f).List().AppendMutable().Message()
	}
	return m.Mutable(f).Message()
}

func TestRequestsUseLowestVersion(t *testing.T) {
	r := &PeerRequest{Op: &PeerRequest_Hello{Hello: &Hello{}}}
	data, err := EncodeRequest(r)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := DecodeRequest(data); err != nil || got.GetVersion() != 1 {
		t.Errorf("version %d, error %v: want version 1, which old nodes accept during a rolling upgrade", got.GetVersion(), err)
	}
	r.Version = PeerVersion + 1
	if data, err = proto.Marshal(r); err != nil {
		t.Fatal(err)
	}
	if _, err := DecodeRequest(data); !errors.Is(err, ErrNotUnderstood) {
		t.Errorf("error %v", err)
	}
}

// A plain acquire or release needs version 1, unless the schema assigns one of its fields a later
// one.
func TestVersionOfPlainCommands(t *testing.T) {
	acquire := FromAcquire(&Acquire{Name: "a", Key: "k", Ttl: 1, Mode: Mode_SHARED})
	release := FromRelease(&Release{Name: "a", Key: "k"})
	withSet := FromAcquire(&Acquire{Set: []*SetMember{{Name: "a"}}})
	for came, want := range map[protoreflect.FullName][3]uint32{
		"doubledutch.command.Acquire.set":     {1, 1, 2},
		"doubledutch.command.Acquire.ttl":     {2, 1, 1},
		"doubledutch.command.SetMember.name":  {1, 1, 2},
		"doubledutch.command.SHARED":          {2, 1, 1},
		"doubledutch.command.Release.key":     {1, 2, 1},
		"doubledutch.command.Command.acquire": {2, 1, 2},
		"doubledutch.command.Command.release": {1, 2, 1},
		"doubledutch.command.Renew.key":       {1, 1, 1},
	} {
		s := NewSchema(2, map[protoreflect.FullName]uint32{came: 2})
		if got := [3]uint32{s.Of(acquire), s.Of(release), s.Of(withSet)}; got != want {
			t.Errorf("if %s came with version 2: %d, want %d", came, got, want)
		}
	}
}
