package cli

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"regexp"
	"strconv"

	"github.com/alecthomas/kong"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// Errors of the parser about negative numbers, which it takes for flags, and about texts that are no numbers.
var (
	negativeValue    = regexp.MustCompile(`^(.+): (?:expected .+ but got )?"(-\.?\d[^"]*)"`)
	negativeArgument = regexp.MustCompile(`^unknown flag (-\d)`)
	noWholeNumber    = regexp.MustCompile(`^(.+): expected a valid (\d+) bit (u?)int but got (".*")$`)
)

// explainNumberError explains errors about numbers. It returns any other error as it is.
func explainNumberError(err error) error {
	if m := negativeValue.FindStringSubmatch(err.Error()); m != nil {
		return cmdutil.Reword(err, fmt.Sprintf("%s must be positive, not %s", m[1], m[2]))
	}
	if m := noWholeNumber.FindStringSubmatch(err.Error()); m != nil {
		bits, _ := strconv.Atoi(m[2]) // the pattern has found digits
		most := uint64(math.MaxUint64) >> (64 - bits)
		if m[3] == "" {
			most /= 2
		}
		return cmdutil.Reword(err, fmt.Sprintf("%s: %s is not a whole number from 0 to %d", m[1], m[4], most))
	}
	var parse *kong.ParseError
	m := negativeArgument.FindStringSubmatch(err.Error())
	if m == nil || !errors.As(err, &parse) || parse.Context == nil || parse.Context.Selected() == nil {
		return err
	}
	for _, arg := range parse.Context.Selected().Positional {
		if k := arg.Target.Kind(); k >= reflect.Int && k <= reflect.Float64 {
			return cmdutil.Reword(err, arg.Summary()+" must be positive")
		}
	}
	return err
}
