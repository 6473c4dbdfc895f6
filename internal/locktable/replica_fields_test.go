package locktable

import (
	"bytes"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"unsafe"

	"google.golang.org/protobuf/proto"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// This file compares a table with its restored copy by reflection. Their hashes cannot reveal a field
// that snapshots omit, and its effect may show only many entries later.

// The reasons why a difference is harmless.
const (
	notState    = "it belongs to the last entry, or to the open snapshots"
	indexLayout = "it is the layout of an index, whose content CheckInvariants verifies"
	queueLayout = "it is the layout of a queue, whose content is in the snapshot"
	onlyCache   = "it is a cache, which CheckInvariants recomputes"
	onlyHint    = "it only saves a search, as readAll and checkHints confirm"
)

// mayDiffer lists the fields that a restore need not reproduce. All others are compared, including
// any that is added later.
var mayDiffer = map[string]string{
	"locktable.Table.snapshots": notState,
	"locktable.Table.outcomes":  notState,
	"locktable.Table.events":    notState,
	"history.Log.readers":       notState,

	"grant.Table.keys":        indexLayout,
	"grant.extra.sameHash":    indexLayout,
	"grant.Table.timers":      indexLayout,
	"grant.HeapIndex.index":   indexLayout,
	"grant.Table.gaps":        indexLayout,
	"grant.extra.queueNumber": indexLayout,
	"spent.Keys.index":        indexLayout,
	"history.shares.heaps":    indexLayout,
	"history.share.heapIndex": indexLayout,

	"spent.Keys.chunks":         queueLayout,
	"spent.Keys.head":           queueLayout,
	"spent.Keys.first":          queueLayout,
	"history.Log.list":          queueLayout,
	"history.Log.drops":         queueLayout,
	"history.Log.spare":         queueLayout,
	"history.Log.free":          queueLayout,
	"optimistic.Markers.first":  queueLayout,
	"optimistic.Markers.newest": queueLayout,

	"grant.Table.holdings":  onlyCache,
	"grant.lockExtra.ranks": onlyCache,

	"grant.Table.campaigned":  onlyHint,
	"grant.Claim.reentered":   onlyHint,
	"task.Task.queueExamined": onlyHint,
	"task.Task.mayHaveNewer":  onlyHint,
}

// place says where a value is.
type place struct {
	field string
	claim *grant.Claim // the live claim that the field belongs to, if any
}

// isLeftOver reports whether the field is one that only a waiter reads, and its claim is a lease.
func (p place) isLeftOver() bool {
	switch p.field {
	case "grant.Claim.awaitsDelivery", "grant.extra.waitUntil", "grant.extra.rank":
		return !p.claim.Waiting()
	}
	return false
}

// nilMeansZero has the types that are allocated on first use.
var nilMeansZero = map[string]bool{"grant.extra": true, "grant.lockExtra": true, "grant.Cause": true}

// compareFields compares everything that two tables can reach, and describes the first difference.
func compareFields(live, restored *Table) error {
	c := comparison{visited: map[[2]unsafe.Pointer]bool{}}
	c.values(place{}, reflect.ValueOf(live), reflect.ValueOf(restored))
	return c.err
}

type comparison struct {
	visited map[[2]unsafe.Pointer]bool
	err     error
}

// same records a difference in one aspect of a field. It reports whether there is none so far.
func (c *comparison) same(at place, aspect string, live, restored any) bool {
	if c.err == nil && live != restored {
		c.err = fmt.Errorf("the %s of %s is %v, but %v after a restore", aspect, at.field, live, restored)
	}
	return c.err == nil
}

func (c *comparison) values(at place, live, restored reflect.Value) {
	switch live.Kind() {
	case reflect.Pointer:
		c.pointers(at, live, restored)
	case reflect.Struct:
		c.structs(at, addressable(live), addressable(restored))
	case reflect.Map:
		c.maps(at, live, restored)
	case reflect.Interface:
		if c.same(at, "type", reflect.TypeOf(live.Interface()), reflect.TypeOf(restored.Interface())) && !live.IsNil() {
			c.values(at, live.Elem(), restored.Elem())
		}
	case reflect.Slice, reflect.Array:
		if c.same(at, "length", live.Len(), restored.Len()) {
			for i := range live.Len() {
				c.values(at, live.Index(i), restored.Index(i))
			}
		}
	case reflect.Float32, reflect.Float64, reflect.Func, reflect.Chan:
		c.err = fmt.Errorf("%s is a %s, which replicated state must not contain", at.field, live.Kind())
	default:
		if !live.Equal(restored) {
			c.same(at, "value", live.Interface(), restored.Interface())
		}
	}
}

func (c *comparison) structs(at place, live, restored reflect.Value) {
	for _, f := range comparedFields(live.Type()) {
		a, b := live.Field(f.index), restored.Field(f.index)
		if at.field = f.name; !at.isLeftOver() && !plainlyEqual(a, b) {
			c.values(at, exported(a), exported(b))
		}
	}
}

// plainlyEqual recognizes most equal fields without the cost of exporting them.
func plainlyEqual(a, b reflect.Value) bool {
	switch kind := a.Kind(); {
	case a.CanInt(), a.CanUint(), kind == reflect.Bool, kind == reflect.String, kind == reflect.Pointer:
		return a.Equal(b)
	case a.Type() == reflect.TypeFor[Key]():
		return bytes.Equal(a.Bytes(), b.Bytes())
	}
	return false
}

func (c *comparison) maps(at place, live, restored reflect.Value) {
	c.same(at, "length", live.Len(), restored.Len())
	others := entriesOf(restored)
	for key, value := range entriesOf(live) {
		if c.same(at, "presence of a key", true, others[key].IsValid()) {
			c.values(at, value, others[key])
		}
	}
}

func (c *comparison) pointers(at place, live, restored reflect.Value) {
	pair := [2]unsafe.Pointer{live.UnsafePointer(), restored.UnsafePointer()}
	if c.err != nil || pair[0] == pair[1] || c.visited[pair] {
		return
	}
	c.visited[pair] = true
	switch name := live.Type().Elem().String(); {
	case strings.HasPrefix(name, "ordered."): // the shape of a B-tree depends on its history
		c.values(at, contentOf(live), contentOf(restored))
	case strings.HasPrefix(name, "command."):
		if a, b := live.Interface().(proto.Message), restored.Interface().(proto.Message); !proto.Equal(a, b) {
			c.same(at, "value", a, b)
		}
	case nilMeansZero[name] || c.same(at, "presence", !live.IsNil(), !restored.IsNil()):
		if claim, ok := live.Interface().(*grant.Claim); ok {
			at.claim = claim
		}
		c.values(at, elemOrZero(live), elemOrZero(restored))
	}
}

// contentOf returns the keys and values of an ordered.Map, or the items of an ordered.Set.
func contentOf(tree reflect.Value) reflect.Value {
	var content []any
	if !tree.IsNil() && tree.Interface().(interface{ Len() int }).Len() > 0 {
		list := tree.MethodByName("KeyValues")
		if !list.IsValid() {
			list = tree.MethodByName("Items")
		}
		for _, part := range list.Call(nil) {
			content = append(content, part.Interface())
		}
	}
	return reflect.ValueOf(content)
}

// entriesOf returns the entries of a map. A key that is a lock is replaced by the lock's name, and
// one that is a claim by its lock key.
func entriesOf(m reflect.Value) map[any]reflect.Value {
	entries := map[any]reflect.Value{}
	for key, value := range m.Seq2() {
		switch key := key.Interface().(type) {
		case *grant.Lock:
			entries[key.Name()] = value
		case *grant.Claim:
			entries[key.Key()] = value
		default:
			entries[key] = value
		}
	}
	return entries
}

type structField struct {
	name  string
	index int
}

var comparedFieldsByType sync.Map

// comparedFields returns the fields of a struct that are not in mayDiffer.
func comparedFields(t reflect.Type) (fields []structField) {
	if cached, ok := comparedFieldsByType.Load(t); ok {
		return cached.([]structField)
	}
	for i := range t.NumField() {
		if name := t.String() + "." + t.Field(i).Name; mayDiffer[name] == "" {
			fields = append(fields, structField{name, i})
		}
	}
	comparedFieldsByType.Store(t, fields)
	return fields
}

func elemOrZero(pointer reflect.Value) reflect.Value {
	if pointer.IsNil() {
		return reflect.Zero(pointer.Type().Elem())
	}
	return pointer.Elem()
}

func addressable(v reflect.Value) reflect.Value {
	if v.CanAddr() {
		return v
	}
	clone := reflect.New(v.Type()).Elem()
	clone.Set(v)
	return clone
}

// exported makes an addressable field readable, even if it is unexported.
func exported(field reflect.Value) reflect.Value {
	return reflect.NewAt(field.Type(), unsafe.Pointer(field.UnsafeAddr())).Elem()
}
