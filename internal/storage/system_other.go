//go:build !linux && !darwin

package storage

import (
	"errors"
	"os"
)

// Durable storage is not supported on other systems, where directories cannot be synced and open
// files cannot be renamed. The functions below only exist so that the package compiles.

var errSystem = errors.New("durable storage is not supported on this operating system: run the server on Linux or macOS " +
	"(WSL and containers work), or use --volatile to keep locks in memory only")

// checkPlatform returns an error if this OS cannot store data durably.
func mayKeep() error { return errSystem }

func lockFile(*os.File) error               { return errSystem }
func shareFile(*os.File) error              { return errSystem }
func runs(int) bool                         { return false }
func statfs(string) (int64, int64, error)   { return 0, 0, errSystem }
func fdatasync(f *os.File) error            { return f.Sync() }
func flushes(*os.File) bool                 { return false }
func reserve(*os.File, int64, int64) error  { return nil }
func writeOut(*os.File, int64, int64, bool) {}
