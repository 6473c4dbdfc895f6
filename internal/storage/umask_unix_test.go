//go:build unix

package storage

import (
	"fmt"
	"os"
	"syscall"
)

func umask(mask int) int { return syscall.Umask(mask) }

// ownerAndInode returns a file's UID, GID and inode number.
func ownerAndInode(info os.FileInfo) string {
	s, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return ""
	}
	return fmt.Sprint(s.Uid, s.Gid, s.Ino)
}
