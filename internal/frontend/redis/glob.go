package redis

import "strings"

// matchGlob reports whether name matches a KEYS pattern, which supports *, ?, [abc], [^a-c] and
// backslash escapes. As in Redis, it matches bytes rather than characters.
func matchGlob(pattern, name string) bool {
	p, n := 0, 0
	star, after := -1, 0 // the position of the last star, and the end of its match in name
	for n < len(name) {
		if p < len(pattern) && pattern[p] == '*' {
			star, after = p, n
			p++
			continue
		}
		if size, ok := matchByte(pattern[p:], name[n]); ok {
			p += size
			n++
			continue
		}
		if star < 0 {
			return false
		}
		after++
		p, n = star+1, after
	}
	return strings.Trim(pattern[p:], "*") == ""
}

// matchByte matches c against the first element of pattern, and returns the element's length.
func matchByte(pattern string, c byte) (size int, ok bool) {
	switch {
	case pattern == "":
		return 0, false
	case pattern[0] == '?':
		return 1, true
	case pattern[0] == '[':
		return matchClass(pattern, c)
	case pattern[0] == '\\' && len(pattern) > 1:
		return 2, pattern[1] == c
	}
	return 1, pattern[0] == c
}

// matchClass is matchByte for a character class. An unterminated class extends to the end of the
// pattern.
func matchClass(pattern string, c byte) (size int, in bool) {
	i := 1
	not := strings.HasPrefix(pattern[i:], "^")
	if not {
		i++
	}
	for ; i < len(pattern) && pattern[i] != ']'; i++ {
		first, last := pattern[i], pattern[i]
		switch {
		case first == '\\' && i+1 < len(pattern):
			i++
			first, last = pattern[i], pattern[i]
		case i+2 < len(pattern) && pattern[i+1] == '-':
			i += 2
			first, last = min(first, pattern[i]), max(first, pattern[i])
		}
		in = in || first <= c && c <= last
	}
	return min(i+1, len(pattern)), in != not
}

// literalPrefix returns the prefix that all names matching pattern share.
func literalPrefix(pattern string) string {
	if i := strings.IndexAny(pattern, `*?[\`); i >= 0 {
		return pattern[:i]
	}
	return pattern
}
