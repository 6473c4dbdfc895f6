package storage

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// Data written by one simulated process is visible to the next, and an exited process cannot write.
func TestMemoryOutlivesItsProcesses(t *testing.T) {
	m := NewMemory()
	dead := false
	open := func(ended func() bool) *Store {
		t.Helper()
		s, err := OpenOn(Options{Name: "n1", Fatal: func(error) {}}, m.Attach(ended))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = s.Close() })
		return s
	}
	first := open(func() bool { return dead })
	for i := range uint64(3) {
		if err := first.Log().StoreLog(&raft.Log{Index: i + 1, Term: 1}); err != nil {
			t.Fatal(err)
		}
	}
	if err := first.Log().DeleteRange(1, 1); err != nil {
		t.Fatal(err)
	}
	if err := first.Stable().Set([]byte("k"), []byte("v")); err != nil {
		t.Fatal(err)
	}
	snap := func(s *Store, text string) error {
		sink, err := s.Snapshots().Create(raft.SnapshotVersionMax, 2, 1, raft.Configuration{}, 1, nil)
		if err != nil {
			return err
		}
		if _, err := io.WriteString(sink, text); err != nil {
			return err
		}
		return sink.Close()
	}
	if err := snap(first, "state"); err != nil {
		t.Fatal(err)
	}

	dead = true
	if err := first.Log().StoreLog(&raft.Log{Index: 4, Term: 1}); err == nil {
		t.Error("an exited process wrote to the log")
	}
	if err := first.Log().DeleteRange(2, 3); err == nil {
		t.Error("an exited process truncated the log")
	}
	if err := snap(first, "late"); err == nil {
		t.Error("an exited process took a snapshot")
	}
	// Raft would panic if these returned an error.
	must(t, first.Stable().Set([]byte("k"), []byte("late")))
	must(t, first.Stable().SetUint64([]byte("n"), 9))

	second := open(func() bool { return false })
	if second.NodeID() != first.NodeID() || second.Name() != "n1" {
		t.Error("the identity changed")
	}
	lo, _ := second.Log().FirstIndex()
	hi, _ := second.Log().LastIndex()
	if lo != 2 || hi != 3 {
		t.Errorf("the log is %d to %d, want 2 to 3", lo, hi)
	}
	if v, err := second.Stable().Get([]byte("k")); err != nil || string(v) != "v" {
		t.Errorf("got %q, %v, want v", v, err)
	}
	if n, _ := second.Stable().GetUint64([]byte("n")); n != 0 {
		t.Errorf("an exited process wrote the value %d", n)
	}
	if err := second.Stable().SetUint64([]byte("n"), 10); err != nil {
		t.Fatal(err)
	}
	if n, err := first.Stable().GetUint64([]byte("n")); n != 0 || err != nil {
		t.Errorf("an exited process read %d, %v from its successor", n, err)
	}
	metas, err := second.Snapshots().List()
	if err != nil || len(metas) != 1 {
		t.Fatalf("snapshots: %v, %v", metas, err)
	}
	_, r, err := second.Snapshots().Open(metas[0].ID)
	if err != nil {
		t.Fatal(err)
	}
	if text, _ := io.ReadAll(r); string(text) != "state" {
		t.Errorf("snapshot contains %q, want state", text)
	}
}

// faultyMedia is a simulated disk whose log and stable store are faulty.
type faultyMedia struct {
	Media
	faulty *faulty
}

func (m faultyMedia) Log() raft.LogStore       { return m.faulty }
func (m faultyMedia) Stable() raft.StableStore { return m.faulty }

// A simulation must see a hung write fail, as it does on a real disk.
func TestHangingMedia(t *testing.T) {
	for name := range writes(OpenVolatile(Options{})) {
		synctest.Test(t, func(t *testing.T) {
			f := &faulty{InmemStore: raft.NewInmemStore(), block: make(chan struct{})}
			media := faultyMedia{NewMemory().Attach(func() bool { return false }), f}
			s, err := OpenOn(Options{Fatal: func(error) {}}, media)
			must(t, err)
			defer mustClose(t, s)
			time.AfterFunc(11*time.Second, func() { close(f.block) })

			if err := writes(s)[name](); !errors.Is(err, ErrHung) {
				t.Errorf("%s: got %v, want ErrHung", name, err)
			}
		})
	}
}
