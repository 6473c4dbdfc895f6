package cmdutil

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/url"
	"reflect"
	"regexp"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/doubledutch-lock/doubledutch/client/values"
	"github.com/doubledutch-lock/doubledutch/internal/input"
)

// Duration is a non-negative duration, written as 30s, 1.5m or a number of seconds.
type Duration time.Duration

// UnmarshalText parses a duration.
func (s *Duration) UnmarshalText(text []byte) error {
	d, err := input.Duration(string(text))
	if err != nil {
		return err
	}
	*s = Duration(d)
	return nil
}

func (s Duration) Value() time.Duration { return time.Duration(s) }

// Seconds returns the duration in the unit of the HTTP API.
func (s Duration) Seconds() float64 { return time.Duration(s).Seconds() }

// PositiveDuration is a Duration that rejects 0, so its zero value means that it was not given.
type PositiveDuration time.Duration

// UnmarshalText parses a duration.
func (l *PositiveDuration) UnmarshalText(text []byte) error {
	d, err := input.Duration(string(text))
	if err == nil && d == 0 {
		err = fmt.Errorf("%q must be greater than zero; use a duration such as 30s or 5m", text)
	}
	if err != nil {
		return err
	}
	*l = PositiveDuration(d)
	return nil
}

func (l PositiveDuration) Value() time.Duration { return time.Duration(l) }

// Seconds returns the duration in the unit of the HTTP API.
func (l PositiveDuration) Seconds() float64 { return time.Duration(l).Seconds() }

// NonEmpty is a string that rejects "", so that an unset shell variable does not select the
// default.
type NonEmpty string

// Decode implements kong.MapperValue.
func (f *NonEmpty) Decode(ctx *kong.DecodeContext) error {
	text, err := PopText(ctx)
	if err == nil && text == "" {
		err = errors.New("must not be empty")
	}
	*f = NonEmpty(text)
	return err
}

// Name is a validated name of a lock, a task or an access token.
type Name string

// Decode implements kong.MapperValue.
func (r *Name) Decode(ctx *kong.DecodeContext) error {
	text, err := PopText(ctx)
	if err == nil {
		err = values.CheckName(text)
	}
	*r = Name(text)
	return err
}

// Path returns the URL path of the name in a collection such as "locks". The name is
// percent-encoded, including any slashes.
func (r Name) Path(collection string) string {
	return "/v1/" + collection + "/" + url.PathEscape(string(r))
}

// Split returns the parts of the name if acquire would read it as a list, and otherwise nil.
func (r Name) Split() []string {
	if names, err := input.Names(string(r)); err == nil && len(names) > 1 {
		return names
	}
	return nil
}

// PopText returns the next value unchanged. The parser's own decoder replaces invalid UTF-8, which
// would make different names equal.
func PopText(ctx *kong.DecodeContext) (string, error) {
	token, err := ctx.Scan.PopValue("string")
	if err != nil {
		return "", err
	}
	text, ok := token.Value.(string)
	if !ok {
		return "", errors.New("must be a string")
	}
	return text, nil
}

// decodeString decodes all string flags and arguments.
func decodeString(ctx *kong.DecodeContext, target reflect.Value) error {
	text, err := PopText(ctx)
	target.SetString(text)
	return err
}

// WaitDuration is a Duration that also accepts "forever", which is stored as a negative value.
type WaitDuration time.Duration

// UnmarshalText parses a duration or "forever".
func (w *WaitDuration) UnmarshalText(text []byte) error {
	if string(text) == "forever" {
		*w = -1
		return nil
	}
	d, err := input.Duration(string(text))
	if err != nil {
		return fmt.Errorf("%w, or forever", err)
	}
	*w = WaitDuration(d)
	return nil
}

func (w WaitDuration) Value() time.Duration { return time.Duration(w) }

// ByteSize is a size, written as 64MiB, 1GB or a number of bytes.
type ByteSize int64

// UnmarshalText parses a size.
func (b *ByteSize) UnmarshalText(text []byte) error {
	digits := strings.TrimRight(string(text), "kKMGTiB")
	unit, known := byteUnits[string(text[len(digits):])]
	n, err := ParseNumber(digits, math.MaxInt64)
	if err != nil || !known || int64(n) > math.MaxInt64/unit {
		return fmt.Errorf("%q is not a size; use a value such as 64MiB, 1GB or a number of bytes", text)
	}
	*b = ByteSize(int64(n) * unit)
	return nil
}

var byteUnits = map[string]int64{
	"": 1, "B": 1,
	"K": 1 << 10, "KiB": 1 << 10, "kB": 1e3,
	"M": 1 << 20, "MiB": 1 << 20, "MB": 1e6,
	"G": 1 << 30, "GiB": 1 << 30, "GB": 1e9,
	"T": 1 << 40, "TiB": 1 << 40, "TB": 1e12,
}

// Secret is a string that is redacted when it is printed or logged.
type Secret string

// String redacts the secret.
func (s Secret) String() string {
	if s == "" {
		return ""
	}
	return "(secret)"
}

// GoString redacts the secret.
func (s Secret) GoString() string { return s.String() }

// LogValue redacts the secret.
func (s Secret) LogValue() slog.Value { return slog.StringValue(s.String()) }

// Reveal returns the secret itself.
func (s Secret) Reveal() string { return string(s) }

// decodePath decodes a file name, and expands ~ and environment variables in it. The shell does not
// do that for values from the environment or the configuration file, or for ~ after --flag=.
func decodePath(ctx *kong.DecodeContext, target reflect.Value) error {
	text, err := PopText(ctx)
	if err != nil {
		return err
	}
	path, err := input.Path(text)
	target.SetString(path)
	return err
}

// ParserOptions returns the parser options that all commands rely on: an environment variable for
// each flag, and the decoders for strings, numbers and file names.
func ParserOptions() []kong.Option {
	options := []kong.Option{
		kong.DefaultEnvars(EnvPrefix),
		kong.KindMapper(reflect.String, kong.MapperFunc(decodeString)),
		kong.NamedMapper("file-name", kong.MapperFunc(decodePath)),
		kong.NamedMapper("exact-list", kong.MapperFunc(decodeExactList)),
		kong.NamedMapper("revision", kong.MapperFunc(decodeRevision)),
		kong.KindMapper(reflect.Float64, kong.MapperFunc(decodeFloat)),
	}
	for kind := reflect.Int; kind <= reflect.Uint64; kind++ {
		options = append(options, kong.KindMapper(kind, kong.MapperFunc(decodeInteger)))
	}
	return options
}

// quotedList matches a JSON list, or the quotes that "docker run --env-file" leaves around a value.
var quotedList = regexp.MustCompile(`^(".*"|'.*'|\[".*"\])$`)

// decodeExactList appends the elements of a comma-separated list as they were typed, so that they
// can be validated. The parser's own lists hide an empty last element, and replace invalid UTF-8.
func decodeExactList(ctx *kong.DecodeContext, target reflect.Value) error {
	token, err := ctx.Scan.PopValue("list")
	if err != nil {
		return err
	}

	// A list in the configuration file arrives joined, with the commas in its elements escaped.
	text := fmt.Sprint(token.Value)
	if strings.Contains(text, `\,`) {
		return errors.New("an element cannot contain a comma")
	}
	if quotedList.MatchString(text) {
		return errors.New("write the list without quotes or brackets, and separate its elements with commas")
	}

	if text != "" {
		target.Set(reflect.AppendSlice(target, reflect.ValueOf(strings.Split(text, ","))))
	}
	return nil
}
