package run

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// remember keeps a key in memory, as a file that processes of the same user can open under /proc.
func (k *keyFiles) remember(path *string, key string) error {
	if key == "" {
		return nil
	}
	fd, err := unix.MemfdCreate("doubledutch-key", unix.MFD_CLOEXEC)
	if err != nil {
		return fmt.Errorf("memfd_create: %w", err)
	}
	f := os.NewFile(uintptr(fd), "key")
	k.open = append(k.open, f)
	if _, err := f.WriteString(key + "\n"); err != nil {
		return err
	}
	*path = fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), fd)
	return f.Chmod(0o600)
}
