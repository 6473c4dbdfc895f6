package locks

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	dd "github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// covers reports whether a subtree lock with the name tree would cover name.
func covers(tree, name string) bool {
	return name != tree && strings.HasSuffix(tree, "/") && strings.HasPrefix(name, tree)
}

// errWildcardTree rejects a subtree lock that is written like a permission. Appending a slash would
// make the name valid, but it would cover none of the intended locks.
func errWildcardTree(name string) error {
	text := "the name of a subtree lock must end with a slash and has no wildcards"
	prefix, _, _ := strings.Cut(name, "*")
	if parent := prefix[:strings.LastIndexByte(prefix, '/')+1]; parent != "" {
		text += fmt.Sprintf("; %q covers every name that starts with it", parent)
	}
	return errors.New(text)
}

// blockerName returns the name of a blocker's lock, or "" if blocker is nil.
func blockerName(blocker *dd.Blocker) string {
	if blocker == nil {
		return ""
	}
	return cmp.Or(blocker.Name, "(hidden)")
}

// blockerText describes a blocker, to follow "blocked by".
func blockerText(blocker *dd.Blocker) string {
	owner := cmdutil.OwnerName((&cmdutil.Caller{Owner: blocker.Owner, Identity: blocker.Identity}).Label())
	switch {
	case blocker.Name == "":
		return "a lock that you have no permission to read"
	case blocker.Queued:
		return fmt.Sprintf("%q (requested earlier by %s)", blocker.Name, owner)
	case blocker.Token == 0:
		return fmt.Sprintf("a lock delay on %q", blocker.Name)
	}
	return fmt.Sprintf("%q (held by %s)", blocker.Name, owner)
}

// notHeldError explains that l has no holder, and names the lock to act on instead if there is one.
func (l *lockResponse) notHeldError() error {
	if l.BlockedBy == nil {
		return errors.New("the lock is not held")
	}
	return fmt.Errorf("the lock is not held, but is blocked by %s; check that lock instead", blockerText(l.BlockedBy))
}
