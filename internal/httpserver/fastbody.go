package httpserver

import (
	"github.com/go-json-experiment/json/jsontext"
)

// readFast reads a JSON object as nearly every client writes it: known names, each once, texts of printable ASCII without escapes, and
// numbers without an exponent. That takes a fifth of what the decoder takes, which does all the rest: whatever is wrong, or only
// unusual, makes readFast return false, and the decoder begins anew. FuzzPlainBody holds the two against each other.
func readFast[T any](b []byte, into *T, fields []Field[T]) bool {
	var seen uint32 // a bit for each of members
	for before := byte('{'); ; before = ',' {
		name, rest, ok := cutValue(b, before)
		if !ok || name[0] != '"' {
			return false
		}
		i := indexOf(name[1:len(name)-1], fields)
		if i < 0 || seen&(1<<i) != 0 {
			return false
		}
		seen |= 1 << i
		value, rest, ok := cutValue(rest, ':')
		if !ok || len(rest) == 0 || fields[i].Read(into, value) != nil {
			return false
		}
		if rest[0] == '}' {
			return len(rest) == 1
		}
		b = rest
	}
}

// cutValue cuts the text or number from b that follows the character before and, perhaps, a space.
func cutValue(b []byte, before byte) (v jsontext.Value, rest []byte, ok bool) {
	if len(b) < 2 || b[0] != before {
		return nil, nil, false
	}
	if b = b[1:]; b[0] == ' ' {
		b = b[1:]
	}
	n := stringLen(b)
	if n == 0 {
		n = numberLen(b)
	}
	return jsontext.Value(b[:n]), b[n:], n > 0
}

// stringLen returns how long the text is that b begins with, quotes included; 0: there is none, or it is not plain.
func stringLen(b []byte) int {
	if len(b) == 0 || b[0] != '"' {
		return 0
	}
	for i, c := range b[1:] {
		switch {
		case c == '"':
			return i + 2
		case c < ' ' || c > '~' || c == '\\':
			return 0
		}
	}
	return 0
}

// numberLen returns how long the number is that b begins with; 0: there is none, or it is not plain.
func numberLen(b []byte) int {
	n := 0
	if len(b) > 0 && b[0] == '-' {
		n = 1
	}
	whole := countDigits(b[n:])
	if whole == 0 || whole > 1 && b[n] == '0' {
		return 0
	}
	n += whole
	if n < len(b) && b[n] == '.' {
		part := countDigits(b[n+1:])
		if part == 0 {
			return 0
		}
		n += 1 + part
	}
	return n
}

func countDigits(b []byte) int {
	for i, c := range b {
		if c < '0' || c > '9' {
			return i
		}
	}
	return len(b)
}
