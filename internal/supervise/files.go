//go:build linux || darwin || windows

package supervise

import (
	"crypto/rand"
	"errors"
	"io"
	"os"
	"path/filepath"
)

// fileSet is the created form of Options.Files.
//
// The guardian creates and removes the files, so they never exist without a process that will clean
// up after the wrapper is killed. The wrapper chooses the name of their directory, so it can clean
// up after the guardian is killed.
type fileSet struct {
	dir     string     // empty if the files are in memory
	open    []*os.File // the in-memory files
	env     []string   // VARIABLE=path for each file
	collect string     // path of the file to read back, if any
}

// newDirName returns an unpredictable name for the directory of a fileSet.
func newDirName() string { return "doubledutch-run-" + rand.Text() }

// candidateDirs returns the possible paths of the directory called name, in order of preference.
func candidateDirs(name string) []string {
	var dirs []string
	for _, parent := range []string{os.Getenv("XDG_RUNTIME_DIR"), os.TempDir(), "/dev/shm"} {
		if parent != "" {
			dirs = append(dirs, filepath.Join(parent, name))
		}
	}
	return dirs
}

// createFiles creates files in the first of dirs that is writable, or else in memory. If that fails
// too, it prints a warning and returns an empty set, because few commands need the files.
func createFiles(files []File, dirs []string, messages *printer) *fileSet {
	if len(files) == 0 {
		return &fileSet{}
	}

	var errs []error
	for _, dir := range append(dirs, "") {
		set := &fileSet{}
		err := set.create(files, dir)
		if err == nil {
			return set
		}
		set.remove()
		errs = append(errs, err)
	}

	messages.println("cannot create the lock key file, so the command runs without it: " + errors.Join(errs...).Error())
	return &fileSet{}
}

// create writes files to the new directory dir, or to memory if dir is empty.
func (s *fileSet) create(files []File, dir string) (err error) {
	if dir != "" {
		if err := os.Mkdir(dir, 0o700); err != nil {
			return err
		}
		s.dir = dir
	}

	for _, file := range files {
		path := filepath.Join(dir, file.Name)
		if dir == "" {
			path, err = s.createInMemory(file.Content)
		} else {
			err = os.WriteFile(path, []byte(file.Content), 0o600)
		}
		if err != nil {
			return err
		}

		s.env = append(s.env, file.Variable+"="+path)
		if file.Collect {
			s.collect = path
		}
	}
	return nil
}

// collected returns the value of Outcome.Collected.
func (s *fileSet) collected() []byte {
	// Opening a FIFO that the command put there would block forever.
	if info, err := os.Stat(s.collect); err != nil || !info.Mode().IsRegular() {
		return nil
	}

	file, err := os.Open(s.collect)
	if err != nil {
		return nil
	}
	defer func() { _ = file.Close() }()
	data, _ := io.ReadAll(io.LimitReader(file, MaxCollected+1))
	return data
}

func (s *fileSet) remove() {
	if s.dir != "" {
		_ = os.RemoveAll(s.dir)
	}
	for _, file := range s.open {
		_ = file.Close()
	}
}
