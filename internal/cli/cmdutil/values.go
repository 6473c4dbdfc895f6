package cmdutil

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/url"
	"reflect"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/doubledutch-lock/doubledutch/client/values"
)

// Duration is a duration that a person writes as 30s, 1.5m or, in seconds, as a bare number. It is never negative.
type Duration time.Duration

// UnmarshalText reads a duration.
func (s *Duration) UnmarshalText(text []byte) error {
	d, err := values.Duration(string(text))
	if err != nil {
		return err
	}
	*s = Duration(d)
	return nil
}

func (s Duration) Value() time.Duration { return time.Duration(s) }

// Seconds is the duration as the server reads it: seconds, with decimals.
func (s Duration) Seconds() float64 { return time.Duration(s).Seconds() }

// PositiveDuration is a duration that cannot be 0. It is 0 if it was not given.
type PositiveDuration time.Duration

// UnmarshalText reads a duration.
func (l *PositiveDuration) UnmarshalText(text []byte) error {
	d, err := values.Duration(string(text))
	if err == nil && d == 0 {
		err = fmt.Errorf("%q is no time at all; write for example 30s, 5m or a number of seconds", text)
	}
	if err != nil {
		return err
	}
	*l = PositiveDuration(d)
	return nil
}

func (l PositiveDuration) Value() time.Duration { return time.Duration(l) }

// Seconds is the duration as the server reads it: seconds, with decimals.
func (l PositiveDuration) Seconds() float64 { return time.Duration(l).Seconds() }

// NonEmpty is a text that must not be empty: if a script gives an empty one by mistake, that must not mean the default.
type NonEmpty string

// Decode reads the text.
func (f *NonEmpty) Decode(ctx *kong.DecodeContext) error {
	text, err := PopText(ctx)
	if err == nil && text == "" {
		err = errors.New("it is empty")
	}
	*f = NonEmpty(text)
	return err
}

// Name is the name of a lock, a task or a token.
type Name string

// Decode reads the name.
func (r *Name) Decode(ctx *kong.DecodeContext) error {
	text, err := PopText(ctx)
	if err == nil {
		err = values.CheckName(text)
	}
	*r = Name(text)
	return err
}

// Path is where it is among "locks", "tasks" and so on. Everything in the name but unreserved characters is percent-encoded, so that a slash
// stays a part of it.
func (r Name) Path(among string) string { return "/v1/" + among + "/" + url.PathEscape(string(r)) }

// Split returns the names in it if acquire would read it as several names with commas, and nil otherwise.
func (r Name) Split() []string {
	if names, err := values.Names(string(r)); err == nil && len(names) > 1 {
		return names
	}
	return nil
}

// PopText returns a value byte for byte. The parser itself would replace invalid UTF-8, so that different names or files would become the
// same.
func PopText(ctx *kong.DecodeContext) (string, error) {
	token, err := ctx.Scan.PopValue("string")
	if err != nil {
		return "", err
	}
	text, ok := token.Value.(string)
	if !ok {
		return "", errors.New("must be a text")
	}
	return text, nil
}

// decodeString reads all flags and arguments that are plain texts.
func decodeString(ctx *kong.DecodeContext, target reflect.Value) error {
	text, err := PopText(ctx)
	target.SetString(text)
	return err
}

// WaitDuration is how long an acquire may stand in the queue. Negative: as long as it takes.
type WaitDuration time.Duration

// UnmarshalText reads a duration or the word forever.
func (w *WaitDuration) UnmarshalText(text []byte) error {
	if string(text) == "forever" {
		*w = -1
		return nil
	}
	d, err := values.Duration(string(text))
	if err != nil {
		return fmt.Errorf("%w, or forever", err)
	}
	*w = WaitDuration(d)
	return nil
}

func (w WaitDuration) Value() time.Duration { return time.Duration(w) }

// ByteSize is a number of bytes that a person writes as 64MiB, 1GB or 4096.
type ByteSize int64

// UnmarshalText reads a size.
func (b *ByteSize) UnmarshalText(text []byte) error {
	digits := strings.TrimRight(string(text), "kKMGTiB")
	unit, known := byteUnits[string(text[len(digits):])]
	n, err := ParseNumber(digits, math.MaxInt64)
	if err != nil || !known || int64(n) > math.MaxInt64/unit {
		return fmt.Errorf("%q is not a size; write for example 64MiB, 1GB or a number of bytes", text)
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

// Secret is a value that must not reach a log or a help text.
type Secret string

// String hides the secret.
func (s Secret) String() string {
	if s == "" {
		return ""
	}
	return "(secret)"
}

// GoString hides the secret.
func (s Secret) GoString() string { return s.String() }

// LogValue hides the secret.
func (s Secret) LogValue() slog.Value { return slog.StringValue(s.String()) }

// Reveal returns the secret in clear.
func (s Secret) Reveal() string { return string(s) }

// decodePath reads flags and arguments that name a file or directory, and replaces ~ and variables in them. No shell does that for values
// from the environment or the configuration file, nor for ~ after --flag=.
func decodePath(ctx *kong.DecodeContext, target reflect.Value) error {
	text, err := PopText(ctx)
	if err != nil {
		return err
	}
	path, err := values.Path(text)
	target.SetString(path)
	return err
}

// notInHeader reports whether r cannot be part of a bearer token.
func notInHeader(r rune) bool { return r <= ' ' || r > '~' }

// ParserOptions returns the parser options that all commands rely on: an environment variable for
// each flag, and the decoders for strings, numbers and file names.
func ParserOptions() []kong.Option {
	options := []kong.Option{
		kong.DefaultEnvars(EnvPrefix),
		kong.KindMapper(reflect.String, kong.MapperFunc(decodeString)),
		kong.NamedMapper("file-name", kong.MapperFunc(decodePath)),
		kong.KindMapper(reflect.Float64, kong.MapperFunc(decodeFloat)),
	}
	for kind := reflect.Int; kind <= reflect.Uint64; kind++ {
		options = append(options, kong.KindMapper(kind, kong.MapperFunc(decodeInteger)))
	}
	return options
}
