//go:build linux && compat

package compat

import (
	_ "embed"
	"os"
	"path/filepath"
)

// substitutes are the versions with which the previous release is built in place of its own.
//
// ccbfea77 no longer builds as it is: it requires raft v1.8.0 and raft-wal v0.4.1, which cannot be
// obtained any more, and go-metrics v0.7.0, which lacks a package that raft v1.7.3 imports. Its
// source code needs no change. raft-wal v0.4.0 panics after a tail truncation, so it is fit only
// for these tests.
var substitutes = []string{
	"github.com/hashicorp/go-metrics@v0.5.4",
	"github.com/hashicorp/raft@v1.7.3",
	"github.com/hashicorp/raft-wal@v0.4.0",
}

// substitutedModules are the modules of the previous release whose go.mod lists those dependencies.
var substitutedModules = []string{".", "client/ddtest", "test/fencing"}

// substituteSums are the lines that "go mod tidy" adds to the go.sum files of substitutedModules
// after the substitution. With them, the go command verifies every download and chooses no version.
//
//go:embed testdata/substitutes.sum
var substituteSums []byte

// substituteDependencies edits root, an export of the previous release. It downloads nothing, and
// must run before any go command that loads a module there.
func substituteDependencies(root string) error {
	edit := []string{"go", "mod", "edit"}
	for _, version := range substitutes {
		edit = append(edit, "-require="+version)
	}
	for _, module := range substitutedModules {
		if _, err := run(filepath.Join(root, module), edit...); err != nil {
			return err
		}
		path := filepath.Join(root, module, "go.sum")
		sums, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if err := os.WriteFile(path, append(sums, substituteSums...), 0o600); err != nil {
			return err
		}
	}
	return nil
}
