//go:build unix

package serve

import (
	"os"
	"syscall"
)

// owners returns the user IDs of the file's owner and of this process.
func owners(path string) (owner, me uint32, ok bool) {
	info, err := os.Stat(path)
	if err != nil {
		return 0, 0, false
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, 0, false
	}
	return stat.Uid, uint32(os.Geteuid()), true
}
