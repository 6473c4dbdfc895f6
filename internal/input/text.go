package input

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/doubledutch-lock/doubledutch/client/values"
)

// Decode returns a reader of the text in r, as UTF-8 without a byte-order mark. The text must be in
// UTF-8, or in UTF-16 with a byte-order mark, which is how Windows PowerShell saves it. Line endings
// are preserved.
func Decode(r io.Reader) io.Reader {
	// The validator comes last, because BOMOverride bypasses its argument if it finds a mark.
	return transform.NewReader(r, transform.Chain(unicode.BOMOverride(transform.Nop), encoding.UTF8Validator))
}

// Text returns all of the text that [Decode] finds in r, up to [values.MaxFile] bytes.
func Text(r io.Reader) (string, error) {
	text, err := io.ReadAll(io.LimitReader(Decode(r), values.MaxFile+1))
	switch {
	case errors.Is(err, encoding.ErrInvalidUTF8):
		return "", fmt.Errorf("line %d is not UTF-8; save the file as UTF-8", 1+bytes.Count(text, []byte("\n")))
	case err != nil:
		return "", err
	case len(text) > values.MaxFile:
		return "", fmt.Errorf("the text is larger than %d MiB", values.MaxFile>>20)
	case bytes.Contains(text, []byte{0}):
		return "", errors.New("the file contains NUL bytes; save it as UTF-8")
	}
	return string(text), nil
}

// ReadText applies [Text] to a file. Errors include the path.
func ReadText(path string) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer func() { _ = file.Close() }()

	text, err := Text(file)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return text, nil
}
