package locktable

import (
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/test/golden"
)

// This file checks that a golden log has every kind of command, outcome and event.

// coverage is the set of commands, outcomes and events that have not occurred yet.
type coverage map[string]bool

// lastOf has the last outcome code and event kind of each version.
var lastOf = map[uint32]struct {
	code Code
	kind EventKind
}{
	1:  {TooMuchText, EventSessionExpired},
	2:  {NoSuccessor, EventTaskForgotten},
	3:  {AccessChanged, EventTaskForgotten},
	4:  {TooFewSlots, EventLimitRemoved},
	5:  {Conflict, EventTaskOutdated},
	6:  {Conflict, EventTaskOutdated},
	7:  {Conflict, EventTaskOutdated},
	8:  {Conflict, EventTaskOutdated},
	9:  {Conflict, EventTaskOutdated},
	10: {Conflict, EventTaskOutdated},
	11: {Conflict, EventTaskOutdated},
	12: {Conflict, EventTaskStopping},
	13: {Conflict, EventTaskStopping},
	14: {Conflict, EventTaskStopping},
}

// level5Fields are the fields that level 5 added to existing commands.
var level5Fields = []string{
	"acquire.head_start", "acquire.tree", "claim_task.revision", "release.usage",
	"put_limit.pause", "put_limit.keep_slots", "put_limit.keep_per",
}

func newCoverage(version uint32) coverage {
	c := coverage{}
	for i := range (&command.Command{}).ProtoReflect().Descriptor().Fields().Len() {
		cmd := (&command.Command{}).ProtoReflect()
		f := cmd.Descriptor().Fields().Get(i)
		cmd.Set(f, cmd.NewField(f))
		if f.Name() != "raise" && command.Current.Of(cmd.Interface().(*command.Command)) <= version {
			c[string(f.Name())] = true
		}
	}
	for _, field := range level5Fields {
		if version >= 5 {
			c[field] = true
		}
	}
	if version >= 6 {
		c.addFields((&command.Command{}).ProtoReflect().Descriptor(), version)
	}
	last, ok := lastOf[version]
	if !ok {
		c["entry in lastOf"] = true
	}
	for code := Invalid; code <= last.code; code++ {
		if code != Cancelled { // Apply never returns it
			c[fmt.Sprint("code ", code)] = true
		}
	}
	for kind := EventGranted; kind <= last.kind; kind++ {
		c[fmt.Sprint("event ", kind)] = true
	}
	return c
}

// addFields requires the fields that a version added to m or to the messages inside it. outer has the
// messages that contain m, because a message can contain itself.
func (c coverage) addFields(m protoreflect.MessageDescriptor, version uint32, outer ...protoreflect.MessageDescriptor) {
	if slices.Contains(outer, m) {
		return
	}
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		if proto.GetExtension(f.Options(), command.E_AddedIn) == version {
			c[string(f.FullName())] = true
		}
		if f.Message() != nil {
			c.addFields(f.Message(), version, append(outer, m)...)
		}
	}
}

// noteFields records the fields that are set in m or in the messages inside it.
func (c coverage) noteFields(m protoreflect.Message) {
	for f, value := range m.Range {
		delete(c, string(f.FullName()))
		switch {
		case f.Message() == nil || f.IsMap():
		case f.IsList():
			for i := range value.List().Len() {
				c.noteFields(value.List().Get(i).Message())
			}
		default:
			c.noteFields(value.Message())
		}
	}
}

func (c coverage) note(e *command.Entry, outs []Outcome, events []Event) {
	for _, cmd := range e.GetCommands() {
		m := cmd.ProtoReflect()
		c.noteFields(m)
		op := m.WhichOneof(m.Descriptor().Oneofs().ByName("op"))
		delete(c, string(op.Name()))
		for field := range m.Get(op).Message().Range {
			delete(c, fmt.Sprint(op.Name(), ".", field.Name()))
		}
	}
	for i := range outs {
		delete(c, fmt.Sprint("code ", outs[i].Code))
	}
	for i := range events {
		delete(c, fmt.Sprint("event ", events[i].Kind))
	}
}

func (c coverage) missing() []string {
	var out []string
	for what := range c {
		out = append(out, what)
	}
	return out
}

// The golden logs cover every kind of command, outcome and event of their versions.
func TestReleasedLogsCoverEverything(t *testing.T) {
	for _, v := range golden.Versions(t) {
		seen := newCoverage(v)
		table := New(DefaultSettings())
		for _, e := range readEntries(t, golden.Read(t, v, releasedLog)) {
			outcomes, events := table.Apply(Time(e.GetTime()), e.GetCommands())
			seen.note(e, outcomes, events)
		}
		for _, what := range seen.missing() {
			t.Errorf("the log of version %d has no %s", v, what)
		}
	}
}

// The log that `make golden` would write covers every kind of command, outcome and event.
func TestNextLogCoversEverything(t *testing.T) {
	for seed := int64(1); seed <= 5; seed++ {
		_, missing := completeLog(seed)
		if missing == nil {
			return
		}
		t.Logf("seed %d lacks %q", seed, missing)
	}
	t.Errorf("no log of up to %d entries is complete", mostReleased)
}

// From version 12, a golden snapshot has every snapshot field that its version has added.
func TestReleasedSnapshotsHaveTheFieldsOfTheirVersion(t *testing.T) {
	const firstChecked = 12
	for _, v := range golden.Versions(t)[firstChecked-1:] {
		unseen := coverage{}
		unseen.addFields((&command.Record{}).ProtoReflect().Descriptor(), v)
		for _, record := range records(golden.Read(t, v, releasedSnapshot)) {
			unseen.noteFields(record.ProtoReflect())
		}
		for _, field := range unseen.missing() {
			t.Errorf("the snapshot of version %d has no %s", v, field)
		}
	}
}
