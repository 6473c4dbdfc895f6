package redis

import (
	"strings"
	"time"
)

// quickWords is how many words a command can have that quick answers.
const quickWords = 8

// cutWords takes the first command from b, and returns the number of its words and its length. n is 0 if the command has not arrived as a
// whole, or is unusual.
func cutWords(b []byte, args *[quickWords][]byte) (n, size int) {
	n, at := cutCount(b, 0, '*')
	if n <= 0 || n > quickWords {
		return 0, 0
	}
	for i := range n {
		length, from := cutCount(b, at, '$')
		end := from + length
		if length < 0 || end+2 > len(b) || b[end] != '\r' || b[end+1] != '\n' {
			return 0, 0
		}
		args[i], at = b[from:end], end+2
	}
	return n, at
}

// cutCount reads a line such as $12; -1: this is no such line.
func cutCount(b []byte, at int, kind byte) (n, next int) {
	if at >= len(b) || b[at] != kind {
		return -1, at
	}
	for i := at + 1; i < len(b) && i < at+7; i++ {
		switch {
		case b[i] == '\r' && i > at+1 && i+1 < len(b) && b[i+1] == '\n':
			return n, i + 2
		case b[i] < '0' || b[i] > '9':
			return -1, at
		}
		n = 10*n + int(b[i]-'0')
	}
	return -1, at
}

// isWord compares with a word in capitals.
func isWord(b []byte, word string) bool {
	if len(b) != len(word) {
		return false
	}
	for i, x := range b {
		if x != word[i] && x != word[i]|0x20 {
			return false
		}
	}
	return true
}

// digits reads a number of up to ten digits; -1: this is no such number.
func digits(b []byte) int64 {
	if len(b) == 0 || len(b) > 10 || b[0] == '0' {
		return -1
	}
	var n int64
	for _, x := range b {
		if x < '0' || x > '9' {
			return -1
		}
		n = 10*n + int64(x-'0')
	}
	return n
}

// nanoseconds reads a lifetime in a unit of that length; 0: it is invalid or unusual.
func nanoseconds(b []byte, each time.Duration) int64 {
	n := digits(b)
	if n < 0 || n > 1<<30 && each > time.Millisecond {
		return 0
	}
	return n * int64(each)
}

// isPlain reports whether a text can stand everywhere as it is.
func isPlain(b []byte) bool {
	if len(b) == 0 || b[0] == '"' || b[0] == ' ' || b[len(b)-1] == ' ' {
		return false
	}
	for _, x := range b {
		if x < ' ' || x > '~' {
			return false
		}
	}
	return true
}

// isPlainName reports whether a key is a lock whose name can be taken as it is.
func isPlainName(b []byte) bool {
	return isPlain(b) && !(b[0] == latchPrefix[0] && strings.HasPrefix(string(b), latchPrefix)) && !(b[0] == signalPrefix[0] && strings.HasPrefix(string(b), signalPrefix))
}
