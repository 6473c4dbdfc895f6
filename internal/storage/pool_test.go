package storage

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// The linked files are all zeros, so only the link count shows that the spare is not free.
func TestLinkedSpareDoesNotOverwriteTheLog(t *testing.T) {
	for name, pattern := range map[string]string{
		"the empty last segment": "log/*.wal",
		"another spare":          "reserve/spare-*",
	} {
		t.Run(name, func(t *testing.T) {
			opts := options(t, t.TempDir())
			mustClose(t, mustOpen(t, opts))
			files, err := filepath.Glob(filepath.Join(opts.Dir, pattern))
			must(t, err)
			must(t, os.Link(files[0], filepath.Join(opts.Dir, "reserve", "spare-0")))

			store := mustOpen(t, opts)
			fill(t, store, 1, 500, 9)
			mustClose(t, store)

			checkLog(t, mustOpen(t, opts), 1, 500)
		})
	}
}

func TestOpenPoolUnlinksOnlyTheLinkedSpare(t *testing.T) {
	dir := t.TempDir()
	linked, sound := filepath.Join(dir, "spare-1"), filepath.Join(dir, "spare-2")
	linkedLast := filepath.Join(dir, "spare-3")
	for _, path := range []string{linked, sound, linkedLast} {
		must(t, os.WriteFile(path, make([]byte, allocatedSize(minSegmentSize)), fileMode))
	}
	must(t, os.Link(linked, filepath.Join(t.TempDir(), "segment")))
	must(t, os.Link(linkedLast, filepath.Join(t.TempDir(), "segment")))

	opened, err := openPool(dir, minSegmentSize, reserveSegments)
	must(t, err)

	if want := []string{sound}; !slices.Equal(opened.ready, want) {
		t.Errorf("got the spares %q, want %q", opened.ready, want)
	}
	if !isMissing(linked) || !isMissing(linkedLast) {
		t.Error("a linked spare is still in the reserve")
	}
}

// The zeros of an unfinished spare may exist only in the page cache. After a power loss, the entries of
// the recycled segment would be back.
func TestOpenPoolDeletesUnfinishedSpare(t *testing.T) {
	dir := t.TempDir()
	unfinished := filepath.Join(dir, "spare-1.tmp")
	must(t, os.WriteFile(unfinished, make([]byte, allocatedSize(minSegmentSize)), fileMode))

	opened, err := openPool(dir, minSegmentSize, reserveSegments)
	must(t, err)

	if len(opened.ready) != 0 || !isMissing(unfinished) {
		t.Errorf("the unfinished spare was kept; the spares are %q", opened.ready)
	}
}

// A spare that a start has found and one that it has added each serve a rotation on a full disk.
func TestRotationsNeedNoSpaceWhileTheReserveLasts(t *testing.T) {
	fs := new(failingFS)
	w := newWorkload(t, 1, t.TempDir(), fs)
	w.run(start)
	must(t, os.Remove(filepath.Join(w.s.dir.reserve(), "spare-2")))
	w.run(restart)
	defer w.abandon()
	fs.fail = func(call, name string) error {
		if isNewFile := strings.HasSuffix(name, tmpSuffix); call == "write" && isNewFile {
			return syscall.ENOSPC
		}
		return nil
	}

	w.run(fillSegment, fillSegment)

	must(t, w.acknowledged.compare(w.s))
	if n := len(segments(t, w.o.Dir)); n != 3 {
		t.Errorf("the log has %d segments, want 3", n)
	}
}

func TestAllZeroReadsToTheEnd(t *testing.T) {
	dir := t.TempDir()
	const size = 1 << 20 // takes several reads
	must(t, os.WriteFile(filepath.Join(dir, "zeros"), make([]byte, size), fileMode))
	must(t, os.WriteFile(filepath.Join(dir, "last byte set"), append(make([]byte, size), 1), fileMode))
	must(t, os.Mkdir(filepath.Join(dir, "unreadable"), dirMode)) // can be opened, but not read

	for name, want := range map[string]bool{
		"zeros":         true,
		"last byte set": false,
		"unreadable":    false,
		"missing":       false,
	} {
		if got := allZero(filepath.Join(dir, name)); got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}
