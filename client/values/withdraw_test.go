package values

import (
	"io/fs"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

func TestUnreadableFileIsWithdrawnOnlyIfItHasChanged(t *testing.T) {
	for name, test := range map[string]struct {
		change      func(t *testing.T, path string) error
		isWithdrawn bool
	}{
		"chmod":   {func(_ *testing.T, path string) error { return os.Chmod(path, 0o400) }, false},
		"deleted": {func(_ *testing.T, path string) error { return os.Remove(path) }, true},
		"edited":  {func(_ *testing.T, path string) error { return os.Chtimes(path, time.Time{}, time.Unix(2, 0)) }, true},
		"replaced, with the same modification time": {func(t *testing.T, path string) error { return os.Rename(writeDated(t, "new"), path) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				// Permissions do not stop root, so the test imitates the failure.
				path, isReadable := writeDated(t, "old"), true
				r, err := NewReloader(func() (string, error) {
					if !isReadable {
						return "", &fs.PathError{Op: "open", Path: path, Err: fs.ErrPermission}
					}
					return ReadAPIKey(path)
				}, func(error) {}, path)
				if err != nil {
					t.Fatal(err)
				}
				withdrawals := 0
				r.WithdrawTo("none", func(error) { withdrawals++ })

				isReadable = false
				r.loaded = digest{1} // the digest of an unreadable file differs
				if err := test.change(t, path); err != nil {
					t.Fatal(err)
				}
				for range 4 {
					r.Check()
					time.Sleep(withdrawalDelay)
				}

				want, wantWithdrawals := "old", 0
				if test.isWithdrawn {
					want, wantWithdrawals = "none", 1
				}
				if got := r.Check(); got != want || withdrawals != wantWithdrawals {
					t.Errorf("got %q after %d withdrawals, want %q after %d", got, withdrawals, want, wantWithdrawals)
				}
			})
		})
	}
}

// writeDated writes a file whose modification time is always the same.
func writeDated(t *testing.T, content string) string {
	t.Helper()
	path := write(t, content)
	if err := os.Chtimes(path, time.Time{}, time.Unix(1, 0)); err != nil {
		t.Fatal(err)
	}
	return path
}
