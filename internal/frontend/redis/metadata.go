package redis

import (
	"strconv"
	"unicode"
	"unicode/utf8"
)

// A key's value is stored in the metadata of its lease. Metadata must be printable text, so other
// values are quoted.

// isPlainText reports whether s can be stored in metadata without quoting.
func isPlainText(s string) bool {
	if !utf8.ValidString(s) || s != "" && (s[0] == '"' || s[0] == ' ' || s[len(s)-1] == ' ') {
		return false
	}
	for _, r := range s {
		if !unicode.IsPrint(r) {
			return false
		}
	}
	return true
}

func quote(s string) string { return strconv.QuoteToASCII(s) }

func unquote(s string) string {
	if s != "" && s[0] == '"' {
		if u, err := strconv.Unquote(s); err == nil {
			return u
		}
	}
	return s
}
