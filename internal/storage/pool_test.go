package storage

import (
	"os"
	"path/filepath"
	"slices"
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
