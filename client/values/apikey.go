package values

import (
	"errors"
	"fmt"
	"strings"
)

// MaxAPIKey is the maximum length of an API key, in bytes, so that it fits in an HTTP header.
const MaxAPIKey = 4096

// APIKey parses an API key: printable ASCII without spaces. Surrounding whitespace and quotes are
// removed. Empty text means no key, and is not an error.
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

// ReadAPIKey reads an API key from a file. An empty file is an error.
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
