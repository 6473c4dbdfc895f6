package cmdutil

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/doubledutch-lock/doubledutch/client/values"
)

// ParseNumber parses an integer from 0 to limit. It accepts Go's spellings, such as 1_000 and
// 0x10, except that a leading zero does not mean octal: 010 is ten.
func ParseNumber(text string, limit uint64) (uint64, error) {
	digits := leadingZeros.ReplaceAllString(strings.TrimPrefix(values.Trim(text), "+"), "$1")
	n, err := strconv.ParseUint(digits, 0, 64)
	switch {
	case errors.Is(err, strconv.ErrRange), err == nil && n > limit:
		return 0, fmt.Errorf("%.40s is too large; the maximum is %d", text, limit)
	case err != nil:
		return 0, fmt.Errorf("%.40q is not a whole number from 0 to %d", text, limit)
	}
	return n, nil
}

// leadingZeros matches the zeros that would make a number octal, and the digit after them.
var leadingZeros = regexp.MustCompile(`^0[0_]*([1-9])`)

// decodeInteger replaces the parser's decoder for integers, which reads a leading zero as octal.
func decodeInteger(ctx *kong.DecodeContext, target reflect.Value) error {
	text, err := PopText(ctx)
	if err != nil {
		return err
	}

	limit := uint64(math.MaxUint64) >> (64 - target.Type().Bits())
	if target.CanInt() {
		limit /= 2
	}
	n, err := ParseNumber(text, limit)
	target.Set(reflect.ValueOf(n).Convert(target.Type()))
	return err
}

// decodeFloat replaces the parser's decoder for floats, which accepts NaN, Inf and hexadecimal.
func decodeFloat(ctx *kong.DecodeContext, target reflect.Value) error {
	text, err := PopText(ctx)
	if err != nil {
		return err
	}

	n, err := strconv.ParseFloat(text, 64)
	if err != nil || n < 0 || strings.Trim(text, "0123456789.eE+-") != "" {
		return fmt.Errorf("%.40q is not a decimal number such as 100 or 0.5", text)
	}
	target.SetFloat(n)
	return nil
}
