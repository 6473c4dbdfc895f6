package storage

import (
	"errors"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// newMeta returns an open, empty meta file on fs.
func newMeta(t *testing.T, fs fileSystem) *metaFile {
	t.Helper()
	g, path := newQuietGuard(fs), filepath.Join(t.TempDir(), "meta")
	must(t, createMeta(g, path, "node"))
	meta, _, err := openMeta(path, "node", g)
	must(t, err)
	t.Cleanup(func() { must(t, meta.Close()) })
	return meta
}

func wantCandidate(t *testing.T, meta *metaFile, want string) {
	t.Helper()
	if got, err := meta.Get([]byte(keyVoteCandidate)); string(got) != want || err != nil {
		t.Errorf("the candidate is %.20q (%v), want %q", got, err, want)
	}
}

// A slot whose last write the disk has lost still has a valid checksum.
func TestNewerOfTwoValidSlotsIsUsed(t *testing.T) {
	meta := newMeta(t, unsynced{})
	must(t, meta.Set([]byte(keyVoteCandidate), []byte("old")))
	old, _, err := readMeta(meta.path, "node")
	must(t, err)

	for _, outdated := range []int64{0, metaSlot} {
		must(t, meta.Set([]byte(keyVoteCandidate), []byte("new")))
		must(t, osFileSystem{}.WriteAt(meta.f, old.raw, outdated))

		reopened, err := openMetaReadOnly(meta.path, "node")
		must(t, err)
		wantCandidate(t, reopened, "new")
	}
}

// A node that forgets its candidate could vote twice in one term.
func TestVoteSurvivesOtherWrites(t *testing.T) {
	meta := newMeta(t, unsynced{})
	must(t, meta.SetUint64([]byte(keyVoteTerm), 3))
	must(t, meta.Set([]byte(keyVoteCandidate), []byte("a")))

	must(t, meta.SetUint64([]byte(keyVoteTerm), 3))
	must(t, meta.SetUint64([]byte(keyCurrentTerm), 4))
	wantCandidate(t, meta, "a")

	must(t, meta.Set([]byte(keyVoteCandidate), nil))
	wantCandidate(t, meta, "")
}

func TestVoteThatCannotBeWrittenIsNotShown(t *testing.T) {
	fs := new(failingFS)
	meta := newMeta(t, fs)
	must(t, meta.Set([]byte(keyVoteCandidate), []byte("a")))

	fs.fail = func(string, string) error { return syscall.EIO }
	if err := meta.Set([]byte(keyVoteCandidate), []byte("b")); !errors.Is(err, syscall.EIO) {
		t.Errorf("got %v, want EIO", err)
	}
	wantCandidate(t, meta, "a")
}

// The first copy of such a state would overwrite the second, and neither could be read again.
func TestStateLargerThanASlotIsRejected(t *testing.T) {
	meta := newMeta(t, unsynced{})
	must(t, meta.Set([]byte(keyVoteCandidate), []byte("a")))

	err := meta.Set([]byte(keyVoteCandidate), make([]byte, metaSlot))

	if err == nil || !strings.Contains(err.Error(), "too large") {
		t.Errorf("got %v, want an error about the size", err)
	}
	reopened, err := openMetaReadOnly(meta.path, "node")
	must(t, err)
	wantCandidate(t, reopened, "a")
}
