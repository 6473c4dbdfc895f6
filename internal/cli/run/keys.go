package run

import (
	"errors"
	"os"
	"path/filepath"
)

// keyFiles are the files in which a command finds the keys of its lock and its task. Only this user can read them.
type keyFiles struct {
	dir        string // only for these files; "": the keys are not on a disk
	lock, task string // paths; "": there is none
	open       []*os.File
}

// keepKeys writes the keys to the first directory that takes them. If none does, the command runs without the files, since few commands
// need them.
func (r *job) keepKeys() *keyFiles {
	var lock, task string
	if r.lock != nil {
		lock = r.lock.Key()
	}
	if r.claim != nil {
		task = r.claim.Key()
	}
	var errs []error
	for _, parent := range []string{os.Getenv("XDG_RUNTIME_DIR"), os.TempDir(), "/dev/shm"} {
		if parent == "" {
			continue
		}
		k, err := writeKeys(parent, lock, task)
		if err == nil {
			return k
		}
		errs = append(errs, err)
	}
	k := &keyFiles{}
	err := errors.Join(k.remember(&k.lock, lock), k.remember(&k.task, task))
	if err != nil {
		r.print("no place for the file with the key, so the command runs without it: " + errors.Join(append(errs, err)...).Error())
	}
	return k
}

// writeKeys writes the keys that are not empty to a new directory in parent.
func writeKeys(parent, lock, task string) (*keyFiles, error) {
	dir, err := os.MkdirTemp(parent, "doubledutch-run-")
	if err != nil {
		return nil, err
	}
	k := &keyFiles{dir: dir}
	write := func(path *string, name, key string) error {
		if key == "" {
			return nil
		}
		*path = filepath.Join(dir, name)
		return os.WriteFile(*path, []byte(key+"\n"), 0o600)
	}
	if err := errors.Join(write(&k.lock, "key", lock), write(&k.task, "task-key", task)); err != nil {
		k.remove()
		return nil, err
	}
	return k, nil
}

// remove removes the files.
func (k *keyFiles) remove() {
	if k.dir != "" {
		_ = os.RemoveAll(k.dir)
	}
	for _, f := range k.open {
		_ = f.Close()
	}
}
