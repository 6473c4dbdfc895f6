package cmdutil

import "strings"

// NearMiss reports whether two names differ only in underscores and at most one letter.
func NearMiss(a, b string) bool {
	a, b = strings.ReplaceAll(a, "_", ""), strings.ReplaceAll(b, "_", "")
	if len(a) > len(b) {
		a, b = b, a
	}
	start := 0
	for start < len(a) && a[start] == b[start] {
		start++
	}
	if len(a) == len(b) {
		return start == len(a) || a[start+1:] == b[start+1:]
	}
	return a[start:] == b[start+1:]
}
