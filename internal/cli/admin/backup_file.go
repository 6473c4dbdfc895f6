package admin

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// outputFile is a file that appears whole or not at all, or standard output.
type outputFile struct {
	io.Writer
	path  string
	force bool
	file  *os.File // nil: standard output, or done with
	// messages is for messages to a person, which must not mix with the content.
	messages io.Writer
}

// newOutputFile begins a file at path; - is standard output. A file that is there already is refused, unless force is set.
func newOutputFile(c *cmdutil.Console, path string, force bool) (*outputFile, error) {
	if path == "-" {
		if cmdutil.IsTerminal(c.Out) {
			return nil, errors.New("a backup is not readable text, and contains keys: redirect standard output, or name a file")
		}
		return &outputFile{Writer: c.Out, messages: c.Err}, nil
	}
	t := &outputFile{path: path, force: force, messages: c.Out}
	if err := t.mayReplace(); err != nil {
		return nil, err
	}
	var err error
	// In the same directory, because it is renamed in the end. CreateTemp makes it 0600.
	if t.file, err = os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*.tmp"); err != nil {
		return nil, err
	}
	t.Writer = t.file
	return t, nil
}

// mayReplace refuses a path that is taken.
func (t *outputFile) mayReplace() error {
	info, err := os.Lstat(t.path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return fmt.Errorf("%s is not a file; for standard output write -", t.path)
	case !t.force:
		return fmt.Errorf("%s exists; choose another name, or replace it with --force", t.path)
	}
	return nil
}

// commit puts the file in its place, on disk.
func (t *outputFile) commit() error {
	if t.file == nil {
		return nil
	}
	if err := t.file.Sync(); err != nil {
		return err
	}
	if err := t.mayReplace(); err != nil { // somebody may have created it meanwhile
		return err
	}
	if err := os.Rename(t.file.Name(), t.path); err != nil {
		return err
	}
	err := t.file.Close()
	t.file = nil
	return errors.Join(err, syncDir(filepath.Dir(t.path)))
}

// discard removes a file that was not committed.
func (t *outputFile) discard() {
	if t.file != nil {
		_ = t.file.Close()
		_ = os.Remove(t.file.Name())
		t.file = nil
	}
}

// syncDir makes the entries of a directory durable.
func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
