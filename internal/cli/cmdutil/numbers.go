package cmdutil

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/doubledutch-lock/doubledutch/client/values"
)

// ParseNumber parses an integer from 0 to limit. Like the HTTP API, it accepts only decimal digits:
// 010 is ten, and 0x10, 1_000 and +1 are errors.
func ParseNumber(text string, limit uint64) (uint64, error) {
	n, err := strconv.ParseUint(values.Trim(text), 10, 64)
	switch {
	case errors.Is(err, strconv.ErrRange), err == nil && n > limit:
		return 0, fmt.Errorf("%.40s is too large; the maximum is %d", text, limit)
	case err != nil:
		return 0, fmt.Errorf("%.40q is not a whole number from 0 to %d", text, limit)
	}
	return n, nil
}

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
