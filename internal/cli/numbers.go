package cli

import (
	"errors"
	"fmt"
	"regexp"

	"github.com/alecthomas/kong"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// The parser mistakes a negative number for a flag. These patterns match the resulting errors.
var (
	negativeValue    = regexp.MustCompile(`^(.+): (?:expected .+ but got )?"(-\.?\d[^"]*)"`)
	negativeArgument = regexp.MustCompile(`^unknown flag (-\d)`)
)

// explainNumberError rewords a parse error that a negative number caused. It returns other errors
// unchanged.
func explainNumberError(err error) error {
	if match := negativeValue.FindStringSubmatch(err.Error()); match != nil {
		return cmdutil.Reword(err, fmt.Sprintf("%s must not be negative, but is %s", match[1], match[2]))
	}

	var parseErr *kong.ParseError
	if !negativeArgument.MatchString(err.Error()) || !errors.As(err, &parseErr) ||
		parseErr.Context == nil || parseErr.Context.Selected() == nil {
		return err
	}

	for _, arg := range parseErr.Context.Selected().Positional {
		if arg.Name == "slots" || arg.Name == "token" {
			return cmdutil.Reword(err, "<"+arg.Name+"> must not be negative")
		}
	}
	return err
}
