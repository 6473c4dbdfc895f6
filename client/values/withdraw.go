package values

import (
	"errors"
	"io/fs"
	"os"
	"time"
)

// withdrawalDelay is how long a credential outlasts its file, which may be in the middle of a
// replacement that is not atomic.
const withdrawalDelay = 10 * time.Second

// withdrawal holds the arguments of [Reloader.WithdrawTo].
type withdrawal[T any] struct {
	none   T
	report func(error)
}

// WithdrawTo is for a value that admits clients, and comes from a single file. Once that file has
// been deleted, replaced or edited, and has failed to load for ten seconds, the value is none until
// the file is valid again. For example, a leaked key must stop working even if its replacement was
// saved with a comment above it, which makes the file invalid.
//
// An unchanged file that cannot be read, after a chmod or while the process has no free descriptor,
// keeps its value.
//
// The ten seconds start at the first check that sees the change, so call [Reloader.Check] regularly.
// report is called at each withdrawal with the reason, and must not call the Reloader.
func (r *Reloader[T]) WithdrawTo(none T, report func(error)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.withdrawal = &withdrawal[T]{none: none, report: report}
}

// withdrawIfDueLocked is called by each check that fails to load the file.
func (r *Reloader[T]) withdrawIfDueLocked(loadErr error) {
	if r.withdrawal == nil || r.loadedFile == nil {
		return
	}

	if r.failingSince.IsZero() {
		if r.hasChangedLocked(loadErr) {
			r.failingSince = time.Now()
		}
		return
	}

	if time.Since(r.failingSince) >= withdrawalDelay {
		r.value = r.withdrawal.none
		r.loaded = digest{} // so that the previous contents are loaded if they return
		r.loadedFile = nil
		r.withdrawal.report(loadErr)
	}
}

// hasChangedLocked reports whether a file that fails to load is known to differ from the loaded one.
func (r *Reloader[T]) hasChangedLocked(loadErr error) bool {
	if _, isUnreadable := errors.AsType[*fs.PathError](loadErr); !isUnreadable {
		return true
	}

	file, err := os.Stat(r.paths[0])
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	return !os.SameFile(file, r.loadedFile) || !file.ModTime().Equal(r.loadedFile.ModTime())
}
