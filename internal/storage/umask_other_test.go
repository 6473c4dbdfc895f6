//go:build !unix

package storage

import "os"

// umask does nothing on systems without file modes.
func umask(int) int { return 0 }

func ownerAndInode(os.FileInfo) string { return "" }
