package mysql

import (
	"hash/crc32"
	"strings"
	"unicode"
)

// String functions.

func errTooLong() error {
	return newError(1301, "HY000",
		"Result of concat() was larger than max_allowed_packet (%d) - truncated", maxText)
}

// concat implements CONCAT. The result is binary if any argument is.
func concat(args []value) (value, error) {
	out := value{kind: text}
	for _, part := range args {
		if part.kind == octets {
			out.kind = octets
		}
	}

	var joined strings.Builder
	for _, part := range args {
		s := part.String()
		if out.kind == octets {
			var err error
			if s, err = part.bytes(); err != nil {
				return out, err
			}
		}
		if joined.Len()+len(s) > maxText {
			return out, errTooLong()
		}
		joined.WriteString(s)
	}

	out.s = joined.String()
	return out, nil
}

// concatWith implements CONCAT_WS: it joins the non-NULL arguments, using the first as the
// separator.
func concatWith(args []value) (value, error) {
	if args[0].kind == null {
		return args[0], nil
	}

	var parts []value
	for _, part := range args[1:] {
		if part.kind == null {
			continue
		}
		if len(parts) > 0 {
			parts = append(parts, args[0])
		}
		parts = append(parts, part)
	}
	return concat(parts)
}

// substring implements SUBSTRING(s, from, length). Position 1 is the first character, and -1 the
// last.
func substring(args []value) (value, error) {
	s, err := args[0].characters()
	runes := []rune(s)
	total := int64(len(runes))

	from := args[1].toInt()
	length := total
	if len(args) > 2 {
		length = args[2].toInt()
	}
	if from < 0 {
		from += total + 1
	}

	if from < 1 || from > total || length < 1 {
		return textValue(""), err
	}
	return textValue(string(runes[from-1 : from-1+min(length, total-from+1)])), err
}

// convertCase implements LOWER and UPPER. It rejects rare letters, whose case mappings differ
// between MySQL versions.
func convertCase(change func(string) string) func(args []value) (value, error) {
	return func(args []value) (value, error) {
		s := args[0].String()
		rare := strings.ContainsFunc(s, func(r rune) bool {
			usual := r < 0x180 || r >= 'Α' && r <= 'Ω' || r >= 'α' && r <= 'ω' || r >= 0x400 && r <= 0x45f
			return !usual && (unicode.IsUpper(r) || unicode.IsLower(r) || unicode.IsTitle(r))
		})
		if rare || args[0].kind == octets {
			return value{}, unsupported("UPPER and LOWER on binary strings, or on letters other than common Latin, Greek and Cyrillic ones")
		}
		return textValue(change(s)), nil
	}
}

// bytesBuiltin returns a builtin that operates on the bytes of its argument.
func bytesBuiltin(resultKind kind, apply func(b []byte) value) builtin {
	return strictBuiltin(1, resultKind, func(args []value) (value, error) {
		s, err := args[0].bytes()
		if err != nil {
			return value{}, err
		}
		return apply([]byte(s)), nil
	})
}

func checksum(b []byte) value { return uintValue(uint64(crc32.ChecksumIEEE(b))) }
