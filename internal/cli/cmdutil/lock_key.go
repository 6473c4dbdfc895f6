package cmdutil

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/doubledutch-lock/doubledutch/client/values"
	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

// LockKeyFlags are for commands that need a key, or may have one, but do not take it as an argument.
type LockKeyFlags struct {
	KeyFile string `name:"key-file" type:"file-name" placeholder:"FILE" help:"File with the key that acquire printed; - for standard input."`
	Key     Secret `name:"key" env:"DOUBLEDUTCH_KEY" placeholder:"KEY" help:"The key itself, if there is no file. Other users of this machine can see command lines: prefer the variable (${env}) or the file."`
}

// ResolveKeyFlags decides which of two ways to give a key counts, and does the same for the API key. A command with keyFlags calls it from its
// own AfterApply, because the parser calls only one for each command.
func ResolveKeyFlags(ctx *kong.Context) error {
	if err := NewSources(ctx).PickOne("key", "key-file"); err != nil {
		return err
	}
	return NewSources(ctx).PickOne("api-key", "api-key-file")
}

// LoadLockKey returns the key, or "" if none is given. Standard input is read from in.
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

// ParseLockKey reads the key of a lock or a task as people copy and save it. An empty text is no key and no error. Errors do not show it.
func ParseLockKey(text string) (string, error) {
	key := values.Unquote(text)
	if key == "" || len(key) == keyLength && strings.Trim(key, keyAlphabet) == "" {
		return key, nil
	}
	code := exitcode.Failure // the same code as for a key that the server refuses
	if strings.ContainsFunc(key, notInHeader) {
		code = exitcode.Usage
	}
	return "", exitcode.With(code, errors.New("that is not a key: a key is the 32 letters and digits that acquire printed"))
}

// ReadLockKey reads a key from the first line of a file; - is standard input.
func ReadLockKey(name string, in io.Reader) (string, error) {
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return "", err
		}
		defer func() { _ = f.Close() }()
		in = f
	}
	line, err := bufio.NewReader(io.LimitReader(in, 4096)).ReadBytes('\n') // a person who types the key ends it with a line end
	if err != nil && !errors.Is(err, io.EOF) {
		return "", err
	}
	if len(line)%2 != 0 && bytes.IndexByte(line, 0) >= 0 {
		line = append(line, 0) // in UTF-16, ReadBytes has cut the line end in two
	}
	text, err := values.Text(line)
	if err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	key, err := ParseLockKey(text)
	if err == nil && key == "" {
		err = exitcode.With(exitcode.Usage, fmt.Errorf("%s holds no key", name))
	}
	return key, err
}
