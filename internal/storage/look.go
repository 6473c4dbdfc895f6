package storage

import (
	"errors"
	"io"
	"os"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// A View is a data directory that is only read. Nothing in it changes, not even what Open would heal: that is seen as Open would leave it.
type View struct {
	id    identity
	snaps *snapshotStore
	lock  *os.File // nil if the directory has no lock file, as a copy may not

	mu     sync.Mutex // guards the rest
	log    *logCheck
	loaded string // the path of the segment in data
	data   []byte
}

// OpenReadOnly opens the data directory o.Dir to be read, of a server that is stopped. No server can open it until Close. The errors are those of Open, and
// ErrNoData (wrapped) for a directory without data. Only Dir and Logger of o count.
func OpenReadOnly(o Options) (*View, error) {
	o = o.withDefaults()
	g := newQuietGuard()
	var v *View
	_, err := supervise(o, g, func() (_ *Store, err error) {
		v, err = look(o, g)
		return nil, err
	})
	if err != nil {
		return nil, startFailure(o.Dir, g, err)
	}
	return v, nil
}

func look(o Options, g *guard) (*View, error) {
	dir := layout(o.Dir)
	if err := dir.mustHaveData(); err != nil {
		return nil, err
	}
	lock, err := shareDir(o.Dir, dir.lock())
	if err != nil {
		return nil, err
	}
	v := &View{lock: lock}
	if err := v.read(o, dir, g); err != nil {
		return nil, errors.Join(err, v.Close())
	}
	return v, nil
}

// read verifies what is in the directory, and remembers where it is.
func (v *View) read(o Options, dir layout, g *guard) (err error) {
	if v.id, err = readIdentity(dir.format()); err != nil {
		return err
	}
	if err := dir.whole(); err != nil {
		return err
	}
	meta, _, err := readMetaFile(dir.meta(), v.id.node, g)
	if err != nil {
		return err
	}
	s := &Store{o: o, dir: dir, g: g}
	log := &logCheck{dir: dir.log(), meta: meta, logger: o.Logger, g: g, look: true}
	v.snaps = &snapshotStore{g: g, dir: dir.snapshots(), logger: o.Logger, readers: make(map[string]int), ignored: make(map[string]error)}
	if err := s.verify(log, v.snaps); err != nil {
		return err
	}
	if s.stale {
		log.parts = nil
	}
	v.log = log
	return nil
}

// ClusterID is as that of a Store.
func (v *View) ClusterID() string { return v.id.cluster }

// Name is as that of a Store.
func (v *View) Name() string { return v.id.name }

// Snapshots returns the snapshots, the newest first.
func (v *View) Snapshots() ([]*raft.SnapshotMeta, error) { return v.snaps.List() }

// Snapshot returns the content of a snapshot, after its checksums were compared.
func (v *View) Snapshot(id string) (io.ReadCloser, error) {
	_, r, err := v.snaps.Open(id)
	return r, err
}

// LastIndex returns the index of the last entry in the log; 0 if there is none.
func (v *View) LastIndex() uint64 {
	if len(v.log.parts) == 0 {
		return 0
	}
	return v.log.parts[len(v.log.parts)-1].last
}

// GetLog reads the entry at index. An absent one is raft.ErrLogNotFound. It is fast for one entry after the other.
func (v *View) GetLog(index uint64, out *raft.Log) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	at := slices.IndexFunc(v.log.parts, func(p logPart) bool { return p.first <= index && index <= p.last })
	if at < 0 {
		return raft.ErrLogNotFound
	}
	p := v.log.parts[at]
	if v.loaded != p.path {
		data, err := v.log.read(p.path)
		if err != nil {
			v.loaded = ""
			return err
		}
		v.loaded, v.data = p.path, data
	}
	off := int(p.offsets[index-p.base])
	if off+frameHeader > len(v.data) || off+frameSize(v.data[off:]) > len(v.data) {
		return corrupt(p.path, "it has changed while it was read")
	}
	if err := (checkedCodec{}).Decode(payload(v.data, off), out); err != nil {
		return corrupt(p.path, "entry %d can't be read back: %v", index, err)
	}
	return nil
}

// Close lets servers open the directory again.
func (v *View) Close() error {
	if v.lock == nil {
		return nil
	}
	return v.lock.Close()
}

// shareDir takes the lock at path for dir together with others who only read it. It returns nil if there is no such file.
func shareDir(dir, path string) (*os.File, error) {
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil //nolint:nilnil // no lock is an answer
	}
	if err != nil {
		return nil, err
	}
	if err := shareFile(f); err != nil {
		return nil, errors.Join(inUse(dir, path, err), f.Close())
	}
	return f, nil
}
