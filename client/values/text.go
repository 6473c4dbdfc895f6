package values

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"
)

// MaxFile is the size limit for files, in bytes. The largest CA bundles are less than a tenth of
// it.
const MaxFile = 8 << 20

// bom is the byte-order mark that some editors write at the start of a file.
const bom = "\ufeff"

// blanks are the characters that Trim removes. The set is explicit because languages disagree about
// what else counts as whitespace.
const blanks = " \t\r\n"

// Trim removes surrounding spaces, tabs and newlines, and a leading byte-order mark.
func Trim(text string) string {
	return strings.Trim(strings.TrimPrefix(strings.Trim(text, blanks), bom), blanks)
}

// Unquote is like [Trim], and also removes one pair of surrounding quotes. Environment files often
// have them, and not every tool that reads such files strips them.
func Unquote(text string) string {
	text = Trim(text)
	if n := len(text); n >= 2 && text[0] == text[n-1] && (text[0] == '"' || text[0] == '\'') {
		return Trim(text[1 : n-1])
	}
	return text
}

// Text decodes the content of a text file in UTF-8, and removes any byte-order mark. Line endings
// are preserved.
func Text(data []byte) (string, error) {
	// ASCII text that was saved as UTF-16 is valid UTF-8, in which every other byte is NUL.
	if !utf8.Valid(data) || bytes.Contains(data, []byte{0}) {
		return "", errors.New("the file is not UTF-8 text; save it as UTF-8")
	}
	return strings.TrimPrefix(string(data), bom), nil
}

// ReadText applies [Text] to a file. Errors include the path.
func ReadText(path string) (string, error) { return readAs(path, Text) }

// readAs reads a file and parses its content. Errors include the path.
func readAs[T any](path string, parse func(data []byte) (T, error)) (T, error) {
	data, err := readFile(path)
	if err != nil {
		return *new(T), err
	}

	parsed, err := parse(data)
	if err != nil {
		return *new(T), fmt.Errorf("%s: %w", path, err)
	}
	return parsed, nil
}

func readFile(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()

	data, err := io.ReadAll(io.LimitReader(file, MaxFile+1))
	if err == nil && len(data) > MaxFile {
		err = fmt.Errorf("%s is larger than %d MiB", path, MaxFile>>20)
	}
	return data, err
}
