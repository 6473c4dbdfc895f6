package mysql

import (
	"strings"
	"unicode/utf8"
)

// charset is a client's character set.
type charset uint8

const (
	utf8Charset charset = iota
	latin1
	asciiOnly // any other character set; only its ASCII range is supported
)

// charsetOf returns the character set for a character set name or a collation name.
func charsetOf(name string) charset {
	switch name, _, _ = strings.Cut(strings.ToLower(name), "_"); name {
	// uca1400 is MariaDB's prefix for Unicode collations
	case "utf8", "utf8mb3", "utf8mb4", "uca1400":
		return utf8Charset
	case "latin1":
		return latin1
	}
	return asciiOnly
}

// charsetByCollationID returns the character set for the collation ID in a client's handshake.
func charsetByCollationID(collation int) charset {
	switch {
	case collation == 33, collation == 45, collation == 46, collation == 76, collation == 83,
		collation >= 192 && collation <= 247, collation >= 255 && collation <= 323:
		return utf8Charset
	case collation == 5, collation == 8, collation == 15, collation == 31,
		collation >= 47 && collation <= 49, collation == 94:
		return latin1
	}
	return asciiOnly
}

func (c charset) String() string { return [...]string{"utf8mb4", "latin1", "ascii"}[c] }

// highLatin1 maps the bytes 0x80 to 0x9f of MySQL's latin1, which is really Windows-1252.
var highLatin1 = []rune("€\u0081‚ƒ„…†‡ˆ‰Š‹Œ\u008dŽ\u008f\u0090‘’“”•–—˜™š›œ\u009džŸ")

// decode converts s from the client's character set to UTF-8.
func (c charset) decode(s string) (string, error) {
	switch {
	case c == utf8Charset && utf8.ValidString(s), isASCII(s):
		return s, nil
	case c != latin1:
		cause := "bytes that are not valid in the connection's character set, utf8mb4"
		if c == asciiOnly {
			cause = "non-ASCII characters, which this server supports only in utf8mb4 and latin1"
		}
		return "", newError(1300, "HY000",
			"The statement contains %s. Connect with the character set utf8mb4.", cause)
	}

	var decoded strings.Builder
	for i := range len(s) {
		r := rune(s[i])
		if r >= 0x80 && r < 0xa0 {
			r = highLatin1[r-0x80]
		}
		decoded.WriteRune(r)
	}
	return decoded.String(), nil
}

// encode converts s to the client's character set, replacing unrepresentable characters with '?'.
func (c charset) encode(s string) string {
	if c == utf8Charset || isASCII(s) {
		return s
	}

	encoded := make([]byte, 0, len(s))
	for _, r := range s {
		encoded = append(encoded, c.encodeRune(r))
	}
	return string(encoded)
}

func (c charset) encodeRune(r rune) byte {
	if r < 0x80 {
		return byte(r)
	}
	if c == latin1 {
		if r >= 0xa0 && r <= 0xff {
			return byte(r)
		}
		for i, high := range highLatin1 {
			if r == high {
				return byte(0x80 + i)
			}
		}
	}
	return '?'
}

func isASCII(s string) bool {
	for i := range len(s) {
		if s[i] >= utf8.RuneSelf {
			return false
		}
	}
	return true
}

var errTranscoded = newError(1235, "42000",
	"The hash, byte length and binary value of a non-ASCII string depend on the connection's character set. Connect with the character set utf8mb4.")

// decodeValue returns a string value for s, which the client sent in this character set.
func (c charset) decodeValue(s string) (value, error) {
	decoded, err := c.decode(s)
	return value{kind: text, s: decoded, transcoded: c != utf8Charset && !isASCII(decoded)}, err
}

// bytes returns the bytes that MySQL would see for v. It fails if v was transcoded.
func (v value) bytes() (string, error) {
	if v.transcoded {
		return "", errTranscoded
	}
	return v.String(), nil
}

// characters returns v as a character string. It rejects binary strings with non-ASCII bytes.
func (v value) characters() (string, error) {
	s := v.String()
	if v.kind == octets && !isASCII(s) {
		return "", unsupported("character functions on non-ASCII binary strings")
	}
	return s, nil
}
