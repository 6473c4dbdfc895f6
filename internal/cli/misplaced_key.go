package cli

import (
	"fmt"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// hideLockKeys removes the arguments that look like lock keys from the message of a parse error,
// which quotes the argument that it rejects and often ends up in a CI log.
func hideLockKeys(args []string, err error) error {
	text := err.Error()
	for _, arg := range args {
		if _, value, isFlag := strings.Cut(arg, "="); isFlag {
			arg = value
		}
		if cmdutil.IsLockKey(arg) {
			text = strings.ReplaceAll(text, arg, "<a lock key>")
		}
	}
	return cmdutil.Reword(err, text)
}

// withKeyOrderHint adds the order of the arguments to the error of a command that takes a name and
// a lock key, if the lock key seems to be in the place of the name.
func withKeyOrderHint(command *kong.Node, err error) error {
	args := command.Positional
	if len(args) < 2 || args[1].Name != "key" ||
		!cmdutil.IsLockKey(args[0].Target.String()) || cmdutil.IsLockKey(args[1].Target.String()) {
		return err
	}
	return &hintedError{
		err,
		fmt.Sprintf("The name comes first, and the lock key second: %s NAME KEY", command.FullPath()),
	}
}
