package storage

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// A fakeDisk is a fileSystem that knows what a power loss would leave of a directory. The real
// files play the page cache. A sync copies a file's sectors, or a directory's entries, to the fake
// disk, and nothing else does: syncing a file does not persist its name, and syncing a directory
// does not persist the content of its files. It is not safe for concurrent use.
type fakeDisk struct {
	osFileSystem
	t     testing.TB
	dir   string
	root  *inodeState
	known []*inodeState // every file and directory that has been seen in dir

	// before, if set, runs ahead of each sync and rename. An error from it fails the call.
	before func(call string) error
}

// An inodeState is a file or directory of a fakeDisk, whatever its current name.
type inodeState struct {
	isDir          bool
	cached, synced version
	// unwritten has the sectors whose sync has failed. As in Linux, they stay in the cache, but a
	// later sync skips them unless they have been written again.
	unwritten map[int]bool

	file *os.File // kept open, so that the inode number is not reused
	info os.FileInfo
}

// A version is the content of a file or a directory. Its maps are never modified.
type version struct {
	size    int
	sectors map[int]string // those that are not all zeros, by number
	entries map[string]*inodeState
}

func newFakeDisk(t testing.TB) *fakeDisk { return diskWith(t, &inodeState{isDir: true}) }

// diskWith returns a disk in a new directory that has the cached version of root.
func diskWith(t testing.TB, root *inodeState) *fakeDisk {
	dir, err := os.MkdirTemp("", "fake-disk")
	must(t, err)
	d := &fakeDisk{t: t, dir: dir, root: root}
	t.Cleanup(d.discard)
	d.create(dir, root)
	return d
}

func (d *fakeDisk) create(path string, n *inodeState) {
	if n.isDir {
		must(d.t, os.MkdirAll(path, dirMode))
		for name, child := range n.cached.entries {
			d.create(filepath.Join(path, name), child)
		}
	} else {
		f, err := createFile(path)
		must(d.t, err)
		must(d.t, f.Truncate(int64(n.cached.size)))
		for _, run := range n.cached.runs() {
			must(d.t, d.osFileSystem.WriteAt(f, run.data, int64(run.at)))
		}
		must(d.t, f.Close())
	}
	d.watch(path, n)
}

type run struct {
	at   int
	data []byte
}

// runs joins adjacent sectors, which saves most of the system calls of create.
func (v version) runs() (runs []run) {
	for _, i := range slices.Sorted(maps.Keys(v.sectors)) {
		if _, adjacent := v.sectors[i-1]; !adjacent {
			runs = append(runs, run{at: i * sectorSize})
		}
		last := &runs[len(runs)-1]
		last.data = append(last.data, v.sectors[i]...)
	}
	return runs
}

// discard frees the disk's files before the end of the test.
func (d *fakeDisk) discard() {
	for _, n := range d.known {
		_ = n.file.Close()
	}
	d.known, d.root = nil, nil
	must(d.t, os.RemoveAll(d.dir))
}

// watch binds n to the real file at path.
func (d *fakeDisk) watch(path string, n *inodeState) {
	var err error
	n.file, err = os.Open(path)
	must(d.t, err)
	n.info, err = n.file.Stat()
	must(d.t, err)
	d.known = append(d.known, n)
}

// stateOf returns the state of the file at path, which is empty if the file is new.
func (d *fakeDisk) stateOf(path string) *inodeState {
	info, err := os.Stat(path)
	must(d.t, err)
	for _, n := range d.known {
		if os.SameFile(n.info, info) {
			return n
		}
	}
	n := &inodeState{isDir: info.IsDir()}
	d.watch(path, n)
	return n
}

// load reads the cached version of the file or directory at path.
func (d *fakeDisk) load(path string) *inodeState {
	n := d.stateOf(path)
	if n.isDir {
		files, err := os.ReadDir(path)
		must(d.t, err)
		n.cached = version{entries: make(map[string]*inodeState)}
		for _, f := range files {
			n.cached.entries[f.Name()] = d.stateOf(filepath.Join(path, f.Name()))
		}
		return n
	}
	n.cached = version{sectors: make(map[int]string)}
	for buf := make([]byte, 64*sectorSize); ; {
		got, _ := n.file.ReadAt(buf, int64(n.cached.size))
		if got == 0 {
			return n
		}
		for sector := range slices.Chunk(buf[:got], sectorSize) {
			if !bytes.Equal(sector, zeros[:len(sector)]) {
				n.cached.sectors[n.cached.size/sectorSize] = string(sector)
			}
			n.cached.size += len(sector)
		}
	}
}

func (d *fakeDisk) loadAll(path string) {
	for name := range d.load(path).cached.entries {
		d.loadAll(filepath.Join(path, name))
	}
}

func (d *fakeDisk) announce(call string, path string) error {
	if d.before == nil {
		return nil
	}
	name, err := filepath.Rel(d.dir, path)
	return errors.Join(err, d.before(call+" "+name))
}

func (d *fakeDisk) WriteAt(f *os.File, p []byte, off int64) error {
	maps.DeleteFunc(d.stateOf(f.Name()).unwritten, func(i int, _ bool) bool {
		return int64(i+1)*sectorSize > off && int64(i)*sectorSize < off+int64(len(p))
	})
	return d.osFileSystem.WriteAt(f, p, off)
}

func (d *fakeDisk) SyncData(f *os.File) error { return d.Sync(f) }

func (d *fakeDisk) Sync(f *os.File) error {
	if f.Name() == filepath.Dir(d.dir) {
		return nil // the disk is mounted in a directory that other tests share
	}
	err := d.announce("sync", f.Name())
	n := d.load(f.Name())
	switch {
	case err != nil:
		n.unwritten = n.dirtySectors()
	case n.isDir:
		n.synced = n.cached
	default:
		n.synced = n.merge(n.cached.size, func() bool { return true })
	}
	return err
}

func (d *fakeDisk) Rename(from, to string) error {
	if err := d.announce("rename", from); err != nil {
		return err
	}
	return os.Rename(from, to)
}

// dirtySectors returns the sectors that differ between the cache and the disk.
func (n *inodeState) dirtySectors() map[int]bool {
	dirty := make(map[int]bool)
	for _, v := range []version{n.cached, n.synced} {
		for i := range v.sectors {
			if n.cached.sectors[i] != n.synced.sectors[i] {
				dirty[i] = true
			}
		}
	}
	return dirty
}

// merge returns the synced version of a file with a new size, and with those dirty sectors for which
// written returns true.
func (n *inodeState) merge(size int, written func() bool) version {
	v := version{size: size, sectors: make(map[int]string)}
	maps.Copy(v.sectors, n.synced.sectors)
	for _, i := range slices.Sorted(maps.Keys(n.dirtySectors())) {
		if !n.unwritten[i] && written() {
			v.sectors[i] = n.cached.sectors[i]
		}
	}
	for i, sector := range v.sectors {
		if v.sectors[i] = sector[:max(0, min(len(sector), size-i*sectorSize))]; v.sectors[i] == "" {
			delete(v.sectors, i)
		}
	}
	return v
}

// afterPowerLoss returns a new disk with what has been synced. Of everything else, it has each
// sector, file size and directory entry for which written returns true.
func (d *fakeDisk) afterPowerLoss(written func() bool) *fakeDisk {
	d.loadAll(d.dir)
	return diskWith(d.t, d.root.survivor(written))
}

func (n *inodeState) survivor(written func() bool) *inodeState {
	if !n.isDir {
		size := n.synced.size
		if written() {
			size = n.cached.size
		}
		v := n.merge(size, written)
		return &inodeState{cached: v, synced: v}
	}
	v := version{entries: make(map[string]*inodeState)}
	names := slices.AppendSeq(slices.Collect(maps.Keys(n.synced.entries)), maps.Keys(n.cached.entries))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		child := n.synced.entries[name]
		if written() {
			child = n.cached.entries[name]
		}
		if child != nil {
			v.entries[name] = child.survivor(written)
		}
	}
	return &inodeState{isDir: true, cached: v, synced: v}
}

// afterKill returns a copy of the disk and its cache, as a process that is killed now leaves them.
func (d *fakeDisk) afterKill() *fakeDisk {
	d.loadAll(d.dir)
	return diskWith(d.t, d.root.clone(make(map[*inodeState]*inodeState)))
}

// clone copies n and all that it contains. A file that has two names in n has both in the copy.
func (n *inodeState) clone(copies map[*inodeState]*inodeState) *inodeState {
	if c := copies[n]; c != nil {
		return c
	}
	c := &inodeState{isDir: n.isDir, cached: n.cached, synced: n.synced, unwritten: maps.Clone(n.unwritten)}
	copies[n] = c
	for _, v := range []*version{&c.cached, &c.synced} {
		v.entries = maps.Clone(v.entries)
		for name, child := range v.entries {
			v.entries[name] = child.clone(copies)
		}
	}
	return c
}

func nothing() bool { return false }

// The tests of power loss prove nothing if the fake disk keeps too much.
func TestFakeDiskKeepsOnlyWhatWasSynced(t *testing.T) {
	d := newFakeDisk(t)
	g := newQuietGuard(d)
	want := func(d *fakeDisk, name, content string) {
		t.Helper()
		got, err := os.ReadFile(filepath.Join(d.afterPowerLoss(nothing).dir, name))
		if errors.Is(err, os.ErrNotExist) {
			got = []byte("missing")
		}
		if string(got) != content {
			t.Errorf("after a power loss, %s is %q, want %q", name, got, content)
		}
	}
	f, err := createFile(filepath.Join(d.dir, "a"))
	must(t, err)
	defer func() { _ = f.Close() }()
	must(t, overwrite(g, "write", f, []byte("one"), 0))
	want(d, "a", "missing")
	must(t, syncDir(g, d.dir))
	must(t, d.WriteAt(f, []byte("two"), 0))
	want(d, "a", "one")
	want(d.afterKill(), "a", "one")
	want(d.afterPowerLoss(func() bool { return true }), "a", "two")

	d.before = func(string) error { return errors.New("input/output error") }
	if d.Sync(f) == nil {
		t.Fatal("the sync did not fail")
	}
	d.before = nil
	must(t, d.Sync(f))
	want(d, "a", "one")
	must(t, overwrite(g, "write", f, []byte("two"), 0))
	want(d, "a", "two")

	must(t, d.Rename(f.Name(), filepath.Join(d.dir, "b")))
	want(d, "b", "missing")
	must(t, syncDir(g, d.dir))
	want(d, "a", "missing")
	want(d, "b", "two")
}
