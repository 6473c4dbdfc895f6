package main

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/url"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/doubledutch-lock/doubledutch/client/values"
)

// seconds is a duration that a person writes as 30s, 1.5m or, in seconds, as a bare number. It is never negative.
type seconds time.Duration

// UnmarshalText reads a duration.
func (s *seconds) UnmarshalText(text []byte) error {
	d, err := values.Duration(string(text))
	if err != nil {
		return err
	}
	*s = seconds(d)
	return nil
}

func (s seconds) duration() time.Duration { return time.Duration(s) }

// json is the duration as the server reads it: seconds, with decimals.
func (s seconds) json() float64 { return time.Duration(s).Seconds() }

// lifetime is a duration that cannot be 0. It is 0 if it was not given.
type lifetime time.Duration

// UnmarshalText reads a duration.
func (l *lifetime) UnmarshalText(text []byte) error {
	d, err := values.Duration(string(text))
	if err == nil && d == 0 {
		err = fmt.Errorf("%q is no time at all; write for example 30s, 5m or a number of seconds", text)
	}
	if err != nil {
		return err
	}
	*l = lifetime(d)
	return nil
}

func (l lifetime) duration() time.Duration { return time.Duration(l) }

// json is the duration as the server reads it: seconds, with decimals.
func (l lifetime) json() float64 { return time.Duration(l).Seconds() }

// filled is a text that must not be empty: if a script gives an empty one by mistake, that must not mean the default.
type filled string

// Decode reads the text.
func (f *filled) Decode(ctx *kong.DecodeContext) error {
	text, err := popText(ctx)
	if err == nil && text == "" {
		err = errors.New("it is empty")
	}
	*f = filled(text)
	return err
}

// resource is the name of a lock, a task or a token.
type resource string

// Decode reads the name.
func (r *resource) Decode(ctx *kong.DecodeContext) error {
	text, err := popText(ctx)
	if err == nil {
		err = values.CheckName(text)
	}
	*r = resource(text)
	return err
}

// path is where it is among "locks", "tasks" and so on. Everything in the name but unreserved characters is percent-encoded, so that a slash
// stays a part of it.
func (r resource) path(among string) string { return "/v1/" + among + "/" + url.PathEscape(string(r)) }

// list returns the names in it if acquire would read it as several names with commas, and nil otherwise.
func (r resource) list() []string {
	if names, err := values.Names(string(r)); err == nil && len(names) > 1 {
		return names
	}
	return nil
}

// popText returns a value byte for byte. The parser itself would replace invalid UTF-8, so that different names or files would become the
// same.
func popText(ctx *kong.DecodeContext) (string, error) {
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

// readText reads all flags and arguments that are plain texts.
func readText(ctx *kong.DecodeContext, target reflect.Value) error {
	text, err := popText(ctx)
	target.SetString(text)
	return err
}

// waiting is how long an acquire may stand in the queue. Negative: as long as it takes.
type waiting time.Duration

// UnmarshalText reads a duration or the word forever.
func (w *waiting) UnmarshalText(text []byte) error {
	if string(text) == "forever" {
		*w = -1
		return nil
	}
	d, err := values.Duration(string(text))
	if err != nil {
		return fmt.Errorf("%w, or forever", err)
	}
	*w = waiting(d)
	return nil
}

func (w waiting) duration() time.Duration { return time.Duration(w) }

// byteSize is a number of bytes that a person writes as 64MiB, 1GB or 4096.
type byteSize int64

// UnmarshalText reads a size.
func (b *byteSize) UnmarshalText(text []byte) error {
	digits := strings.TrimRight(string(text), "kKMGTiB")
	unit, known := byteUnits[string(text[len(digits):])]
	n, err := strconv.ParseInt(strings.TrimSpace(digits), 10, 64)
	if err != nil || !known || n < 0 || n > math.MaxInt64/unit {
		return fmt.Errorf("%q is not a size; write for example 64MiB, 1GB or a number of bytes", text)
	}
	*b = byteSize(n * unit)
	return nil
}

var byteUnits = map[string]int64{
	"": 1, "B": 1,
	"K": 1 << 10, "KiB": 1 << 10, "kB": 1e3,
	"M": 1 << 20, "MiB": 1 << 20, "MB": 1e6,
	"G": 1 << 30, "GiB": 1 << 30, "GB": 1e9,
	"T": 1 << 40, "TiB": 1 << 40, "TB": 1e12,
}

// secret is a value that must not reach a log or a help text.
type secret string

// String hides the secret.
func (s secret) String() string {
	if s == "" {
		return ""
	}
	return "(secret)"
}

// GoString hides the secret.
func (s secret) GoString() string { return s.String() }

// LogValue hides the secret.
func (s secret) LogValue() slog.Value { return slog.StringValue(s.String()) }

// reveal returns the secret in clear.
func (s secret) reveal() string { return string(s) }

// readPath reads flags and arguments that name a file or directory, and replaces ~ and variables in them. No shell does that for values
// from the environment or the configuration file, nor for ~ after --flag=.
func readPath(ctx *kong.DecodeContext, target reflect.Value) error {
	text, err := popText(ctx)
	if err != nil {
		return err
	}
	path, err := values.Path(text)
	target.SetString(path)
	return err
}

// apiKey is the pair of flags by which an API key is given.
type apiKey struct {
	APIKey     secret `name:"api-key" placeholder:"KEY" help:"API key. Other users of this machine can see command lines: prefer the variable or the file (${env})."`
	APIKeyFile string `name:"api-key-file" type:"file-name" placeholder:"FILE" help:"File that holds the API key."`
}

// load returns the API key, or "" if none is set.
func (a *apiKey) load() (secret, error) {
	if a.APIKeyFile != "" {
		key, err := values.ReadAPIKey(a.APIKeyFile)
		if err != nil {
			return "", fmt.Errorf("--api-key-file: %w", err)
		}
		return secret(key), nil
	}
	key, err := values.APIKey(a.APIKey.reveal())
	return secret(key), err
}

// AfterApply decides which of the two counts if both were given.
func (a *apiKey) AfterApply(ctx *kong.Context) error {
	return newSources(ctx).settle("api-key", "api-key-file")
}

// notInHeader reports whether r cannot be part of a bearer token.
func notInHeader(r rune) bool { return r <= ' ' || r > '~' }
