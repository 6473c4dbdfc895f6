package mysql

import (
	"hash/crc32"
	"strings"
	"unicode"
)

// String functions.

func errTooLong() error {
	return newError(1301, "HY000", "Result of concat() was larger than max_allowed_packet (%d) - truncated", maxText)
}

// concat implements CONCAT. The result is binary if any argument is.
func concat(v []value) (value, error) {
	out := value{kind: text}
	for _, part := range v {
		if part.kind == octets {
			out.kind = octets
		}
	}
	var b strings.Builder
	for _, part := range v {
		s := part.String()
		if out.kind == octets {
			var err error
			if s, err = part.bytes(); err != nil {
				return out, err
			}
		}
		if b.Len()+len(s) > maxText {
			return out, errTooLong()
		}
		b.WriteString(s)
	}
	out.s = b.String()
	return out, nil
}

// concatWith implements CONCAT_WS: it joins the non-NULL arguments, using the first as the
// separator.
func concatWith(v []value) (value, error) {
	if v[0].kind == null {
		return v[0], nil
	}
	var parts []value
	for _, part := range v[1:] {
		if part.kind == null {
			continue
		}
		if len(parts) > 0 {
			parts = append(parts, v[0])
		}
		parts = append(parts, part)
	}
	return concat(parts)
}

// substring implements SUBSTRING(s, from, length). Position 1 is the first character, and -1 the
// last.
func substring(v []value) (value, error) {
	s, err := v[0].characters()
	r := []rune(s)
	n := int64(len(r))
	from, length := v[1].toInt(), n
	if len(v) > 2 {
		length = v[2].toInt()
	}
	if from < 0 {
		from += n + 1
	}
	if from < 1 || from > n || length < 1 {
		return textValue(""), err
	}
	return textValue(string(r[from-1 : from-1+min(length, n-from+1)])), err
}

// convertCase implements LOWER and UPPER. It rejects rare letters, whose case mappings differ
// between MySQL versions.
func convertCase(change func(string) string) func(v []value) (value, error) {
	return func(v []value) (value, error) {
		s := v[0].String()
		rare := strings.ContainsFunc(s, func(r rune) bool {
			usual := r < 0x180 || r >= 'Α' && r <= 'Ω' || r >= 'α' && r <= 'ω' || r >= 0x400 && r <= 0x45f
			return !usual && (unicode.IsUpper(r) || unicode.IsLower(r) || unicode.IsTitle(r))
		})
		if rare || v[0].kind == octets {
			return value{}, unsupported("UPPER and LOWER on binary strings, or on letters other than common Latin, Greek and Cyrillic ones")
		}
		return textValue(change(s)), nil
	}
}

// bytesBuiltin returns a builtin that operates on the bytes of its argument.
func bytesBuiltin(k kind, f func(b []byte) value) builtin {
	return strictBuiltin(1, k, func(v []value) (value, error) {
		s, err := v[0].bytes()
		if err != nil {
			return value{}, err
		}
		return f([]byte(s)), nil
	})
}

func checksum(b []byte) value { return uintValue(uint64(crc32.ChecksumIEEE(b))) }
