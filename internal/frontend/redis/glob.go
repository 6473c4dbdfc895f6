package redis

import "strings"

// matchGlob reports whether name matches a KEYS pattern, which supports *, ?, [abc], [^a-c] and
// backslash escapes. As in Redis, it matches bytes rather than characters.
func matchGlob(pattern, name string) bool {
	patternAt := 0
	nameAt := 0
	star := -1    // the position of the last star
	matchEnd := 0 // the end of its match in name

	for nameAt < len(name) {
		if patternAt < len(pattern) && pattern[patternAt] == '*' {
			star = patternAt
			matchEnd = nameAt
			patternAt++
			continue
		}
		if size, ok := matchByte(pattern[patternAt:], name[nameAt]); ok {
			patternAt += size
			nameAt++
			continue
		}

		if star < 0 {
			return false
		}
		matchEnd++
		patternAt = star + 1
		nameAt = matchEnd
	}
	return strings.Trim(pattern[patternAt:], "*") == ""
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
func matchClass(pattern string, c byte) (size int, inClass bool) {
	i := 1
	negated := strings.HasPrefix(pattern[i:], "^")
	if negated {
		i++
	}

	for ; i < len(pattern) && pattern[i] != ']'; i++ {
		first := pattern[i]
		last := pattern[i]
		switch {
		case first == '\\' && i+1 < len(pattern):
			i++
			first = pattern[i]
			last = pattern[i]
		case i+2 < len(pattern) && pattern[i+1] == '-':
			i += 2
			first, last = min(first, pattern[i]), max(first, pattern[i])
		}
		inClass = inClass || first <= c && c <= last
	}
	return min(i+1, len(pattern)), inClass != negated
}

// literalPrefix returns the prefix that all names matching pattern share.
func literalPrefix(pattern string) string {
	if i := strings.IndexAny(pattern, `*?[\`); i >= 0 {
		return pattern[:i]
	}
	return pattern
}
