package values

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf16"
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

// Text decodes the content of a text file in UTF-8 or UTF-16, and removes any byte-order mark. Line
// endings are preserved. Any other encoding is an error that names the problem.
func Text(data []byte) (string, error) {
	var order binary.ByteOrder
	switch {
	case bytes.HasPrefix(data, []byte{0xff, 0xfe, 0, 0}), bytes.HasPrefix(data, []byte{0, 0, 0xfe, 0xff}):
		return "", errors.New("the file is UTF-32; save it as UTF-8")
	case bytes.HasPrefix(data, []byte{0xff, 0xfe}):
		data = data[2:]
		order = binary.LittleEndian
	case bytes.HasPrefix(data, []byte{0xfe, 0xff}):
		data = data[2:]
		order = binary.BigEndian
	case len(data) >= 2 && data[0] != 0 && data[1] == 0:
		order = binary.LittleEndian // no byte-order mark, but UTF-8 text never contains a NUL byte
	case len(data) >= 2 && data[0] == 0 && data[1] != 0:
		order = binary.BigEndian
	}
	if order != nil {
		return fromUTF16(data, order)
	}

	data = bytes.TrimPrefix(data, []byte(bom))
	if offset := indexInvalidUTF8(data); offset >= 0 {
		return "", fmt.Errorf("line %d is not UTF-8; save the file as UTF-8",
			1+bytes.Count(data[:offset], []byte("\n")))
	}
	if bytes.IndexByte(data, 0) >= 0 {
		return "", errors.New("the file is not text: it contains NUL bytes")
	}
	return string(data), nil
}

// indexInvalidUTF8 returns the offset of the first invalid UTF-8 sequence, or -1.
func indexInvalidUTF8(data []byte) int {
	for offset := 0; offset < len(data); {
		r, size := utf8.DecodeRune(data[offset:])
		if r == utf8.RuneError && size <= 1 {
			return offset
		}
		offset += size
	}
	return -1
}

func fromUTF16(data []byte, order binary.ByteOrder) (string, error) {
	errCorrupt := errors.New("the file looks like UTF-16 but is corrupt; save it as UTF-8")
	if len(data)%2 != 0 {
		return "", errCorrupt
	}

	units := make([]uint16, len(data)/2)
	for i := range units {
		units[i] = order.Uint16(data[2*i:])
	}

	text := string(utf16.Decode(units))
	if strings.ContainsRune(text, utf8.RuneError) || strings.ContainsRune(text, 0) {
		return "", errCorrupt
	}
	return text, nil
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
