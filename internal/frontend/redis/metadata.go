package redis

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// A key's value is stored in the metadata of its lease, after one of these prefixes. Metadata must
// be printable text, so other values are quoted.
const (
	stringPrefix = "redis value "
	hashPrefix   = "redis holder "
)

// metadata returns the metadata that stores v.
func (v value) metadata() string {
	prefix := stringPrefix
	if v.hash {
		prefix = hashPrefix
	}
	if isPlainText(v.text) {
		return prefix + v.text
	}
	return prefix + quote(v.text)
}

// nameAndMetadata converts a key and its string value, usually with a single allocation.
func nameAndMetadata(key, val []byte) (name, metadata string) {
	both := string(key) + stringPrefix + string(val)
	name = both[:len(key)]
	metadata = both[len(key):]
	if text := metadata[len(stringPrefix):]; !isPlainText(text) {
		metadata = value{text: text}.metadata()
	}
	return name, metadata
}

// parseMetadata returns the value that metadata stores. ok is false for another protocol's lease.
func parseMetadata(metadata string) (v value, ok bool) {
	if text, ok := strings.CutPrefix(metadata, stringPrefix); ok {
		return value{text: unquote(text)}, true
	}
	text, ok := strings.CutPrefix(metadata, hashPrefix)
	return value{text: unquote(text), hash: ok}, ok
}

// isPlainText reports whether s can be stored in metadata without quoting.
func isPlainText(s string) bool {
	if !utf8.ValidString(s) || s != "" && (s[0] == '"' || s[0] == ' ' || s[len(s)-1] == ' ') {
		return false
	}
	for _, r := range s {
		if (r < ' ' || r > '~') && !unicode.IsPrint(r) {
			return false
		}
	}
	return true
}

func quote(s string) string { return strconv.QuoteToASCII(s) }

func unquote(s string) string {
	if s != "" && s[0] == '"' {
		if unquoted, err := strconv.Unquote(s); err == nil {
			return unquoted
		}
	}
	return s
}
