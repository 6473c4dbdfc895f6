package httpserver

import (
	"github.com/go-json-experiment/json/jsontext"
)

// readFast decodes the JSON objects that nearly all clients send: known fields, each once, with
// unescaped ASCII strings and numbers without an exponent. It takes a fifth of the general
// decoder's time. For anything invalid or unusual it returns false, and the general decoder starts
// over. FuzzReadFast checks that the two agree.
func readFast[T any](b []byte, into *T, fields []Field[T]) bool {
	var seen uint32 // one bit per field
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

// cutValue expects the byte before and an optional space, and cuts the string or number that
// follows.
func cutValue(b []byte, before byte) (value jsontext.Value, rest []byte, ok bool) {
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

// stringLen returns the length, including quotes, of the simple string at the start of b, or 0.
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

// numberLen returns the length of the simple number at the start of b, or 0.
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
		fraction := countDigits(b[n+1:])
		if fraction == 0 {
			return 0
		}
		n += 1 + fraction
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
