package command

import (
	"errors"
	"fmt"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Current is the schema that this server supports.
var Current = newSchema(Version, declaredSince)

// Schema computes which format version a command requires. It is immutable.
type Schema struct {
	// newestField is the highest version of any field. It exceeds version only if a test imitates
	// an older release.
	newestField uint32

	version uint32
	// ops returns the versioned fields of Command, indexed by field number. It is computed lazily
	// because descriptors are not available while package variables are initialised.
	ops      func() []*versionedField
	frequent func() *frequentVersions // lazy too
	since    sinceFunc
}

// sinceFunc returns the version that introduced a field or an enum value; 0 means 1.
type sinceFunc func(protoreflect.Descriptor) uint32

// versionedField is a field that is newer than version 1, or that can contain something newer.
type versionedField struct {
	field  protoreflect.FieldDescriptor
	since  uint32
	values map[protoreflect.EnumNumber]uint32 // newer values of an enum field
	nested []versionedField                   // versioned fields of a message field
}

// declaredSince reads the added_in and value_added_in options of command.proto.
func declaredSince(d protoreflect.Descriptor) uint32 {
	option := E_AddedIn
	if _, ok := d.(protoreflect.EnumValueDescriptor); ok {
		option = E_ValueAddedIn
	}
	return proto.GetExtension(d.Options(), option).(uint32)
}

// NewSchema returns a hypothetical schema for tests of rolling upgrades. The map replaces the
// options in command.proto: it gives the version of each field or enum value by its full name.
func NewSchema(version uint32, since map[protoreflect.FullName]uint32) *Schema {
	s := newSchema(version, func(d protoreflect.Descriptor) uint32 { return since[d.FullName()] })
	for _, v := range since {
		s.newestField = max(s.newestField, v)
	}
	return s
}

func newSchema(version uint32, since sinceFunc) *Schema {
	ops := sync.OnceValue(func() (ops []*versionedField) {
		for _, f := range versionedFields((&Command{}).ProtoReflect().Descriptor(), since) {
			for len(ops) <= int(f.field.Number()) {
				ops = append(ops, nil)
			}
			ops[f.field.Number()] = &f
		}
		return ops
	})
	frequent := sync.OnceValue(func() *frequentVersions { return newFrequentVersions(since) })
	return &Schema{version: version, newestField: version, ops: ops, frequent: frequent, since: since}
}

// versionedFields returns the versioned fields of m. No message contains itself.
func versionedFields(m protoreflect.MessageDescriptor, since sinceFunc) []versionedField {
	var fields []versionedField
	for i := range m.Fields().Len() {
		field := m.Fields().Get(i)
		f := versionedField{field: field, since: max(1, since(field))}
		if e := field.Enum(); e != nil {
			f.values = versionedValues(e, since)
		}
		if sub := field.Message(); sub != nil {
			f.nested = versionedFields(sub, since)
		}
		if f.since > 1 || f.nested != nil || len(f.values) > 0 {
			fields = append(fields, f)
		}
	}
	return fields
}

func versionedValues(e protoreflect.EnumDescriptor, since sinceFunc) map[protoreflect.EnumNumber]uint32 {
	values := map[protoreflect.EnumNumber]uint32{}
	for i := range e.Values().Len() {
		if v := e.Values().Get(i); since(v) > 1 {
			values[v.Number()] = since(v)
		}
	}
	return values
}

// Version returns the newest version that the schema supports.
func (s *Schema) Version() uint32 { return s.version }

// Of returns the lowest version that a server must support to apply c.
func (s *Schema) Of(c *Command) uint32 {
	if version, ok := s.versionOfFrequent(c); ok {
		return version
	}
	return s.versionByReflection(c)
}

func (s *Schema) versionByReflection(c *Command) uint32 {
	if raise := c.GetRaise(); raise != nil {
		return max(VersionRaise, raise.GetVersion())
	}
	m := c.ProtoReflect()
	op, ops := m.WhichOneof(m.Descriptor().Oneofs().Get(0)), s.ops()
	if op == nil || int(op.Number()) >= len(ops) || ops[op.Number()] == nil {
		return 1
	}
	return ops[op.Number()].required(m)
}

// Fits reports whether c requires at most the given version. It is cheaper than Of if that is the
// newest version, as it usually is.
func (s *Schema) Fits(c *Command, version uint32) bool {
	return version >= s.newestField && c.GetRaise() == nil || s.Of(c) <= version
}

// required returns the version that the field requires, given that it is set in m.
func (f *versionedField) required(m protoreflect.Message) uint32 {
	v := m.Get(f.field)
	if !f.field.IsList() {
		return max(f.since, f.requiredByValue(v))
	}
	version := f.since
	for i := range v.List().Len() {
		version = max(version, f.requiredByValue(v.List().Get(i)))
	}
	return version
}

// requiredByValue returns the version that a single value of the field requires.
func (f *versionedField) requiredByValue(v protoreflect.Value) uint32 {
	if len(f.values) > 0 {
		return f.values[v.Enum()]
	}
	version := uint32(1)
	for i := range f.nested {
		if sub := &f.nested[i]; v.Message().Has(sub.field) {
			version = max(version, sub.required(v.Message()))
		}
	}
	return version
}

// Trim clears the fields of settings that are newer than level, so that a newer server can propose
// its settings before the cluster has been upgraded.
func (s *Schema) Trim(settings *Settings, level uint32) {
	m := settings.ProtoReflect()
	for _, f := range versionedFields(m.Descriptor(), s.since) {
		if f.since > level {
			m.Clear(f.field)
		}
	}
}

// NewEntry returns an entry with cmds and a reading of cluster time, in nanoseconds, that was taken
// in the given Raft term. The entry's version is the lowest that supports all of cmds.
func (s *Schema) NewEntry(term uint64, time int64, cmds []*Command) *Entry {
	version := uint32(1)
	for _, c := range cmds {
		if version < s.version || c.GetRaise() != nil {
			version = max(version, s.Of(c))
		}
	}
	return &Entry{Version: version, Term: term, Time: time, Commands: cmds}
}

// NewEntry calls Current.NewEntry.
func NewEntry(term uint64, time int64, cmds []*Command) *Entry {
	return Current.NewEntry(term, time, cmds)
}

// Decode calls Current.Decode.
func Decode(data []byte) (*Entry, error) { return Current.Decode(data) }

// Decode parses an entry. The error wraps ErrNotUnderstood if the entry is malformed or too large,
// requires a newer version, contains an unknown command or field, or understates its version.
func (s *Schema) Decode(data []byte) (*Entry, error) {
	if len(data) > MaxEntryBytes {
		return nil, fmt.Errorf("%w: it has %d bytes, the limit is %d", ErrNotUnderstood, len(data), MaxEntryBytes)
	}
	if e := s.decodeUsual(data); e != nil {
		return e, nil
	}
	return s.decodeGeneral(data)
}

func (s *Schema) decodeGeneral(data []byte) (*Entry, error) {
	e := &Entry{}
	if err := proto.Unmarshal(data, e); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNotUnderstood, err)
	}
	if err := s.CheckVersion(e.GetVersion()); err != nil {
		return nil, err
	}
	if len(e.unknownFields) > 0 {
		return nil, fmt.Errorf("%w: it %w", ErrNotUnderstood, errUnknownField)
	}
	if len(e.GetCommands()) > MaxCommandsPerEntry {
		return nil, fmt.Errorf("%w: it has %d commands, the limit is %d", ErrNotUnderstood, len(e.GetCommands()), MaxCommandsPerEntry)
	}
	for i, c := range e.GetCommands() {
		if err := s.checkCommand(c, e.GetVersion()); err != nil {
			return nil, fmt.Errorf("%w: command %d %w", ErrNotUnderstood, i, err)
		}
	}
	return e, nil
}

// checkCommand returns an error unless c is valid in an entry of the given version.
func (s *Schema) checkCommand(c *Command, version uint32) error {
	err := checkKnown(c)
	if err == nil && !s.Fits(c, version) {
		err = errTooNew
	}
	return err
}

var errTooNew = errors.New("requires a newer version than its entry declares")

// CheckVersion returns an error that wraps ErrNotUnderstood if data of version v cannot be read.
func (s *Schema) CheckVersion(v uint32) error {
	if v < 1 || v > s.version {
		return fmt.Errorf("%w: it has format version %d, this server knows up to %d; run a newer server on this data",
			ErrNotUnderstood, v, s.version)
	}
	return nil
}
