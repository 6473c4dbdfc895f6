package admin

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// outputFile is either standard output or a file that is created atomically. Package atomicwriter
// cannot do that here: closing its writer publishes the file, even if the download has broken off.
type outputFile struct {
	io.Writer
	path  string
	force bool
	file  *os.File // nil for standard output, and after commit or discard
	// messages receives status messages, which must not mix with the content.
	messages io.Writer
}

// newOutputFile starts writing to path, or to standard output if path is "-". It fails if the file
// exists, unless force is set.
func newOutputFile(console *cmdutil.Console, path string, force bool) (*outputFile, error) {
	if path == "-" {
		if cmdutil.IsTerminal(console.Out) {
			return nil, errors.New("a backup is binary and contains lock keys, so it is not written to a terminal; redirect standard output or name a file")
		}
		return &outputFile{Writer: console.Out, messages: console.Err}, nil
	}

	output := &outputFile{path: path, force: force, messages: console.Out}
	if err := output.mayReplace(); err != nil {
		return nil, err
	}

	var err error
	// The temporary file (mode 0600) is in the same directory, so that it can be renamed.
	if output.file, err = os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*.tmp"); err != nil {
		return nil, err
	}
	output.Writer = output.file
	return output, nil
}

// mayReplace returns an error if something that must not be overwritten exists at the path.
func (t *outputFile) mayReplace() error {
	info, err := os.Lstat(t.path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return fmt.Errorf("%s is not a regular file; use - for standard output", t.path)
	case !t.force:
		return fmt.Errorf("%s already exists; choose another name, or overwrite it with --force", t.path)
	}
	return nil
}

// commit syncs the file and renames it into place.
func (t *outputFile) commit() error {
	if t.file == nil {
		return nil
	}

	// Windows cannot rename an open file.
	if err := errors.Join(t.file.Sync(), t.file.Close()); err != nil {
		return err
	}

	if err := t.mayReplace(); err != nil { // the file may have been created in the meantime
		return err
	}
	if err := os.Rename(t.file.Name(), t.path); err != nil {
		return err
	}
	t.file = nil
	return syncDir(filepath.Dir(t.path))
}

// discard removes the file unless it has been committed.
func (t *outputFile) discard() {
	if t.file != nil {
		_ = t.file.Close()
		_ = os.Remove(t.file.Name())
		t.file = nil
	}
}

// syncDir makes the entries of a directory durable, except on Windows, which cannot sync a
// directory that was opened for reading.
func syncDir(dir string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
