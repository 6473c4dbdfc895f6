package values

import (
	"errors"
	"fmt"
	"strings"
)

// MaxAPIKey is the length of the longest API key, in bytes. It has to fit into a header.
const MaxAPIKey = 4096

// APIKey reads an API key: visible ASCII characters without blanks. Blanks and line ends around it do not count, nor do quotes. An
// empty text is no key and no error.
func APIKey(text string) (string, error) {
	key := Unquote(text)
	switch {
	case len(key) > MaxAPIKey:
		return "", fmt.Errorf("the API key is longer than %d characters", MaxAPIKey)
	case strings.ContainsAny(key, "\r\n"):
		return "", errors.New("the API key must be a single line")
	case strings.ContainsFunc(key, func(r rune) bool { return r <= ' ' || r > '~' }):
		return "", errors.New("the API key must contain only printable ASCII characters, and no spaces")
	}
	return key, nil
}

// ReadAPIKey reads an API key from a file, which must hold one.
func ReadAPIKey(path string) (string, error) {
	text, err := ReadText(path)
	if err != nil {
		return "", err
	}
	key, err := APIKey(text)
	switch {
	case err != nil:
		return "", fmt.Errorf("%s: %w", path, err)
	case key == "":
		return "", fmt.Errorf("%s contains no API key", path)
	}
	return key, nil
}
