package redis

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
)

// An answer is one of: nil, string (a bulk string), int64, float64, status, fault, []any, pairs, push, nullArray (a list that is nil).
type (
	status     string // a simple string, such as OK
	errorReply string // an error; it begins with a word in capitals, for programs
	pairs      []any  // keys and values by turns: a map in RESP3, and an array before it
	push       []any  // a message without a request
	nullArray  struct{}
)

func (f errorReply) Error() string { return string(f) }

// errProtocol ends the connection, as in Redis.
type errProtocol string

func (e errProtocol) Error() string { return string(e) }

// readCommand reads the words of a command: an array of bulk strings, or a line as a person types it. If a command is too long, it reads it
// to the end and returns errTooLong.
func readCommand(r *bufio.Reader) ([]string, error) {
	line, err := readLine(r)
	if err != nil || line == "" {
		return nil, err
	}
	if line[0] != '*' {
		return strings.Fields(line), nil
	}
	n, err := strconv.Atoi(line[1:])
	if err != nil || n > protoMaxArgs {
		return nil, errProtocol("invalid multibulk length")
	}
	args, room := make([]string, 0, max(0, min(n, 16))), maxRequest
	for range n {
		size, err := readSize(r)
		if err != nil {
			return nil, err
		}
		if room -= size + argOverhead; room < 0 {
			if _, err := r.Discard(size + 2); err != nil {
				return nil, err
			}
			continue
		}
		b := make([]byte, size+2)
		if _, err := io.ReadFull(r, b); err != nil {
			return nil, err
		}
		args = append(args, string(b[:size]))
	}
	if room < 0 {
		return nil, errTooLong
	}
	return args, nil
}

var errTooLong = errorReply("ERR this server takes " + strconv.Itoa(maxRequest>>10) + " kB in one command at most")

// readSize reads the length of a word.
func readSize(r *bufio.Reader) (int, error) {
	line, err := readLine(r)
	if err != nil {
		return 0, err
	}
	if line == "" || line[0] != '$' {
		return 0, errProtocol("expected '$'")
	}
	size, err := strconv.Atoi(line[1:])
	if err != nil || size < 0 || size > protoMaxBulk {
		return 0, errProtocol("invalid bulk length")
	}
	return size, nil
}

func readLine(r *bufio.Reader) (string, error) {
	b, err := r.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		return "", errProtocol("too big inline request")
	}
	return strings.TrimRight(string(b), "\r\n"), err
}

// appendReply writes an answer as the version of the protocol has it.
func appendReply(b []byte, reply any, version int) []byte {
	head := func(kind byte, n int) { b = append(strconv.AppendInt(append(b, kind), int64(n), 10), "\r\n"...) }
	list := func(values []any) {
		for _, v := range values {
			b = appendReply(b, v, version)
		}
	}
	switch a := reply.(type) {
	case nil:
		if version == 3 {
			return append(b, "_\r\n"...)
		}
		return append(b, "$-1\r\n"...)
	case nullArray:
		if version == 3 {
			return append(b, "_\r\n"...)
		}
		return append(b, "*-1\r\n"...)
	case status:
		return append(append(append(b, '+'), strings.Map(oneLine, string(a))...), "\r\n"...)
	case errorReply:
		return append(append(append(b, '-'), strings.Map(oneLine, string(a))...), "\r\n"...)
	case newToken:
		return appendReply(b, a.known(), version)
	case int64:
		head(':', int(a))
	case float64:
		text := strconv.FormatFloat(a, 'g', -1, 64)
		if version == 3 {
			return append(append(append(b, ','), text...), "\r\n"...)
		}
		return appendReply(b, text, version)
	case string:
		head('$', len(a))
		return append(append(b, a...), "\r\n"...)
	case []any:
		head('*', len(a))
		list(a)
	case pairs:
		if version == 3 {
			head('%', len(a)/2)
		} else {
			head('*', len(a))
		}
		list(a)
	case push:
		if version == 3 {
			head('>', len(a))
		} else {
			head('*', len(a))
		}
		list(a)
	default:
		panic(fmt.Sprintf("redis: an answer of type %T", a))
	}
	return b
}

func oneLine(r rune) rune {
	if r < ' ' {
		return ' '
	}
	return r
}

// parseInt reads a whole number as Redis does.
func parseInt(s string) (int64, error) {
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil || n == math.MinInt64 || s[0] == '+' || s[0] == '0' && len(s) > 1 || strings.HasPrefix(s, "-0") {
		return 0, errNotInteger
	}
	return n, nil
}

var errNotInteger = errorReply("ERR value is not an integer or out of range")
