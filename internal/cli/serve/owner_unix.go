//go:build unix

package serve

import (
	"os"
	"syscall"
)

// owners returns to which user a file belongs, and as which one this process runs.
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
