package cmdutil

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/doubledutch-lock/doubledutch/client/values"
	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/input"
)

// LockKeyFlags are for commands that take a lock key, but not as an argument.
type LockKeyFlags struct {
	KeyFile string `name:"key-file" type:"file-name" placeholder:"FILE" help:"File with the lock key that acquire printed, or - for standard input."`
	Key     Secret `name:"key" env:"DOUBLEDUTCH_KEY" placeholder:"KEY" help:"Lock key. Other users of this host can see command lines, so prefer ${env} or --key-file."`
}

// AfterApply picks one of the flags if both are set.
func (*LockKeyFlags) AfterApply(ctx *kong.Context) error {
	return NewSources(ctx).PickOne("key", "key-file")
}

// LoadLockKey returns the lock key, or "" if none was given. in is standard input.
func (k *LockKeyFlags) LoadLockKey(in io.Reader) (string, error) {
	if k.KeyFile == "" {
		return ParseLockKey(k.Key.Reveal())
	}
	key, err := ReadLockKey(k.KeyFile, in)
	if err != nil {
		return "", exitcode.With(exitcode.Usage, fmt.Errorf("--key-file: %w", err))
	}
	return key, nil
}

const (
	keyLength   = 32
	keyAlphabet = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
)

// IsLockKey reports whether text has the form of a lock key.
func IsLockKey(text string) bool {
	return len(text) == keyLength && strings.Trim(text, keyAlphabet) == ""
}

// ParseLockKey validates a lock key, ignoring surrounding whitespace and quotes. It returns "" for
// empty text. Errors never contain the key.
func ParseLockKey(text string) (string, error) {
	key := values.Unquote(text)
	if key == "" || IsLockKey(key) {
		return key, nil
	}

	code := exitcode.Failure // as for a key that the server rejects
	if strings.ContainsFunc(key, notInHeader) {
		code = exitcode.Usage
	}
	return "", exitcode.With(code, errors.New("invalid lock key: expected the 32 letters and digits that acquire printed"))
}

// ReadLockKey reads a lock key from the first line of the named file, or of in if name is "-".
func ReadLockKey(name string, in io.Reader) (string, error) {
	if name != "-" {
		file, err := os.Open(name)
		if err != nil {
			return "", err
		}
		defer func() { _ = file.Close() }()
		in = file
	}

	// Do not wait for EOF: the key may be typed.
	line, err := bufio.NewReader(input.Decode(io.LimitReader(in, 4096))).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return "", fmt.Errorf("%s: %w", name, err)
	}

	key, err := ParseLockKey(line)
	if err == nil && key == "" {
		err = exitcode.With(exitcode.Usage, fmt.Errorf("%s contains no lock key", name))
	}
	return key, err
}

// LockKeyArgument returns the lock key in a required argument. If that is "-", it reads the key from in.
func LockKeyArgument(arg Secret, in io.Reader) (string, error) {
	if arg.Reveal() == "-" {
		key, err := ReadLockKey("-", in)
		if err != nil {
			return "", fmt.Errorf("reading the lock key from standard input: %w", err)
		}
		return key, nil
	}

	key, err := ParseLockKey(arg.Reveal())
	if err == nil && key == "" {
		err = exitcode.With(exitcode.Usage,
			errors.New("no lock key; pass it as an argument, in DOUBLEDUTCH_KEY, or on standard input with -"))
	}
	return key, err
}

// notInHeader reports whether r cannot be part of a lock key in an HTTP header.
func notInHeader(r rune) bool { return r <= ' ' || r > '~' }
