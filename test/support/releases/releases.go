// Package releases names the earlier releases that the tests build from git history.
package releases

import (
	_ "embed"
	"strings"
)

// The revision has a file of its own, so that the Makefile can read it too.
//
//go:embed previous.txt
var previous string

// Previous is the git revision that the current tree must be compatible with.
var Previous = strings.TrimSpace(previous)

// Held is the last release of the previous cluster version, to which only a hold allows a rollback.
// Previous will not do: if it has the current cluster version, a rollback to it needs no hold.
const Held = "d4e3845d"
