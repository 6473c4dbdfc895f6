package storage

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
)

// seen is what Look has seen in a directory that Open opens next.
type seen struct {
	id       identity
	logs     []raft.Log
	snapshot uint64
	state    []byte
}

// mustLook reads dir, if there is something in it, and checks that this changes nothing.
func mustLook(t testing.TB, dir string) *seen {
	t.Helper()
	if ok, err := exists(layout(dir).format()); err != nil || !ok {
		return nil
	}
	before := everything(t, dir)
	v, err := OpenReadOnly(Options{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	s := &seen{id: v.id}
	list, err := v.Snapshots()
	if err != nil {
		t.Fatal(err)
	}
	if len(list) > 0 {
		r, err := v.Snapshot(list[0].ID)
		if err != nil {
			t.Fatal(err)
		}
		s.snapshot = list[0].Index
		if s.state, err = io.ReadAll(r); err != nil {
			t.Fatal(err)
		}
		_ = r.Close()
	}
	for i := v.LastIndex(); i > 0; i-- {
		var l raft.Log
		if err := v.GetLog(i, &l); errors.Is(err, raft.ErrLogNotFound) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		s.logs = append(s.logs, l)
	}
	if err := v.Close(); err != nil {
		t.Fatal(err)
	}
	if after := everything(t, dir); after != before {
		t.Fatalf("to look at a directory has changed it from\n%s\nto\n%s", before, after)
	}
	return s
}

// compare checks that Open has found what Look has.
func (s *seen) compare(t testing.TB, opened *Store) {
	t.Helper()
	if s == nil {
		return
	}
	if s.id != opened.identity() {
		t.Fatalf("seen %v, opened %v", s.id, opened.identity())
	}
	if newest, err := newestSnapshot(opened.Snapshots()); err != nil || s.snapshot != newest {
		t.Fatalf("seen snapshot %d, opened %d, %v", s.snapshot, newest, err)
	} else if newest > 0 {
		if _, state := readSnapshot(t, opened); !bytes.Equal(state, s.state) {
			t.Fatal("seen another snapshot than opened")
		}
	}
	first, _ := opened.Log().FirstIndex()
	last, _ := opened.Log().LastIndex()
	if n := len(s.logs); n == 0 && last != 0 || n > 0 && (s.logs[0].Index != last || s.logs[n-1].Index != first) {
		t.Fatalf("seen %d entries, opened %d to %d", n, first, last)
	}
	for _, l := range s.logs {
		var got raft.Log
		if err := opened.Log().GetLog(l.Index, &got); err != nil || got.Term != l.Term || got.Type != l.Type || !bytes.Equal(got.Data, l.Data) {
			t.Fatalf("seen another entry %d than opened: %v", l.Index, err)
		}
	}
}

// lookRefuses checks that Look takes nothing for whole that Open refuses, and changes nothing.
func lookRefuses(t testing.TB, dir string) {
	t.Helper()
	before := everything(t, dir)
	var c *CorruptError
	if v, err := OpenReadOnly(Options{Dir: dir}); err == nil {
		t.Fatalf("%s was read", errors.Join(v.Close(), errors.New(dir)))
	} else if !errors.As(err, &c) {
		t.Fatalf("not a CorruptError: %v", err)
	}
	if after := everything(t, dir); after != before {
		t.Fatalf("to look at a directory has changed it from\n%s\nto\n%s", before, after)
	}
}

// everything is all that there is to know of the files below dir, but for when they were read.
func everything(t testing.TB, dir string) string {
	t.Helper()
	var b strings.Builder
	err := filepath.WalkDir(dir, func(path string, e os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		fmt.Fprintln(&b, path, info.Size(), info.Mode(), info.ModTime(), ownerAndNumber(info))
		if info.Mode().IsRegular() {
			data, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			fmt.Fprintf(&b, "%x\n", sha256.Sum256(data))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestLookWhereNothingIs(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	if _, err := OpenReadOnly(Options{Dir: dir}); !errors.Is(err, ErrNoData) {
		t.Errorf("a missing directory: %v", err)
	}
	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("it was made: %v", err)
	}
	if err := os.Mkdir(dir, dirMode); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenReadOnly(Options{Dir: dir}); !errors.Is(err, ErrNoData) || listing(t, dir) != "" {
		t.Errorf("an empty directory: %v, %s", err, listing(t, dir))
	}
}

// Many may look at once, but not while a server is there; nor may one come meanwhile.
func TestLookBesideOthers(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, options(t, dir))
	fill(t, s, 1, 3, 1)
	if _, err := OpenReadOnly(Options{Dir: dir}); !errors.Is(err, ErrLocked) {
		t.Errorf("beside a server: %v", err)
	}
	mustClose(t, s)
	v, err := OpenReadOnly(Options{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	again, err := OpenReadOnly(Options{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	if err := again.Close(); err != nil {
		t.Error(err)
	}
	if _, err := Open(options(t, dir)); !errors.Is(err, ErrLocked) {
		t.Errorf("a server beside one that looks: %v", err)
	}
	if err := v.Close(); err != nil {
		t.Error(err)
	}
	mustOpen(t, options(t, dir))
}
