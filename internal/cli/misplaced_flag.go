package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// flagFormHint returns the right form of a flag that precedes its command or lacks a dash, or "". It
// never repeats the flag's value, which may be a secret.
func flagFormHint(root *kong.Node, args []string) string {
	if end := slices.Index(args, "--"); end >= 0 {
		args = args[:end]
	}

	command := root
	commandAt := -1
	for i, arg := range args {
		if child := cmdutil.FindCommand(command, arg); child != nil && child != command {
			command = child
			commandAt = i
		}
	}

	for i, arg := range args {
		name, _, _ := strings.Cut(arg, "=")
		flag := longFlag(command, strings.TrimLeft(name, "-"))
		switch {
		case flag == nil || !strings.HasPrefix(name, "-"):
		case i < commandAt:
			return fmt.Sprintf("Put flags after the command, as in: %s %s", command.FullPath(), flagUsage(flag))
		case !strings.HasPrefix(name, "--"):
			return "Long flags take two dashes, as in: " + flagUsage(flag)
		}
	}
	return ""
}

// longFlag returns the command's own flag with the given name or alias, or nil.
func longFlag(command *kong.Node, name string) *kong.Flag {
	for _, flag := range command.Flags {
		if len(name) > 1 && (flag.Name == name || slices.Contains(flag.Aliases, name)) {
			return flag
		}
	}
	return nil
}

func flagUsage(flag *kong.Flag) string {
	if flag.IsBool() {
		return "--" + flag.Name
	}
	return "--" + flag.Name + " " + flag.FormatPlaceHolder()
}
