package mysql

import (
	"strings"
	"unicode/utf8"
)

// charset is how the bytes of a client stand for characters.
type charset uint8

const (
	utf8Charset charset = iota
	latin1
	asciiOnly // unknown to this server: only ASCII is certain
)

// charsetOf returns the character set of that name, or of a collation of it.
func charsetOf(name string) charset {
	switch name, _, _ = strings.Cut(strings.ToLower(name), "_"); name {
	case "utf8", "utf8mb3", "utf8mb4", "uca1400": // the last are collations of MariaDB that go with all of them
		return utf8Charset
	case "latin1":
		return latin1
	}
	return asciiOnly
}

// charsetNumbered returns that of a collation, which a client names by its number when it connects.
func charsetNumbered(collation int) charset {
	switch {
	case collation == 33, collation == 45, collation == 46, collation == 76, collation == 83, collation >= 192 && collation <= 247, collation >= 255 && collation <= 323:
		return utf8Charset
	case collation == 5, collation == 8, collation == 15, collation == 31, collation >= 47 && collation <= 49, collation == 94:
		return latin1
	}
	return asciiOnly
}

func (c charset) String() string { return [...]string{"utf8mb4", "latin1", "ascii"}[c] }

// highLatin1 are the characters 0x80 to 0x9f of latin1, which in MySQL is that of Windows.
var highLatin1 = []rune("€\u0081‚ƒ„…†‡ˆ‰Š‹Œ\u008dŽ\u008f\u0090‘’“”•–—˜™š›œ\u009džŸ")

// decode returns what the client has sent as UTF-8.
func (c charset) decode(s string) (string, error) {
	switch {
	case c == utf8Charset && utf8.ValidString(s), isASCII(s):
		return s, nil
	case c != latin1:
		why := "bytes that are no text in the character set of the connection, utf8mb4"
		if c == asciiOnly {
			why = "characters outside ASCII, which this server reads in utf8mb4 and latin1 only"
		}
		return "", fail(1300, "HY000", "The statement has %s. Connect with the character set utf8mb4.", why)
	}
	var b strings.Builder
	for i := range len(s) {
		r := rune(s[i])
		if r >= 0x80 && r < 0xa0 {
			r = highLatin1[r-0x80]
		}
		b.WriteRune(r)
	}
	return b.String(), nil
}

// encode returns s in the character set of the client, with question marks for missing characters.
func (c charset) encode(s string) string {
	if c == utf8Charset || isASCII(s) {
		return s
	}
	b := make([]byte, 0, len(s))
	for _, r := range s {
		b = append(b, c.encodeRune(r))
	}
	return string(b)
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

var errForeign = fail(1235, "42000", "Digests, lengths and bytes of characters outside ASCII depend on the character set of the connection. Connect with the character set utf8mb4.")

// received makes a value of a text that the client has sent in this character set.
func (c charset) received(s string) (value, error) {
	t, err := c.decode(s)
	return value{kind: text, s: t, foreign: c != utf8Charset && !isASCII(t)}, err
}

// bytes returns the bytes of a value as the server of a database sees them.
func (v value) bytes() (string, error) {
	if v.foreign {
		return "", errForeign
	}
	return v.String(), nil
}

// characters returns the value as a text. Bytes outside ASCII are refused.
func (v value) characters() (string, error) {
	s := v.String()
	if v.kind == octets && !isASCII(s) {
		return "", unsupported("characters of binary strings")
	}
	return s, nil
}
