package redis

import (
	"strconv"
	"unicode"
	"unicode/utf8"
)

// Metadata is text, and values can be any bytes.

// isPlainText reports whether s can stand in metadata as it is.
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
