package cmdutil

import "strings"

// NearMiss reports whether two names differ only in underscores and at most one letter.
func NearMiss(a, b string) bool {
	a, b = strings.ReplaceAll(a, "_", ""), strings.ReplaceAll(b, "_", "")
	if len(a) > len(b) {
		a, b = b, a
	}

	common := 0
	for common < len(a) && a[common] == b[common] {
		common++
	}

	if len(a) == len(b) {
		return common == len(a) || a[common+1:] == b[common+1:]
	}
	return a[common:] == b[common+1:]
}
