package redis

import (
	"bytes"
	"io"
	"strconv"
	"strings"
)

// reader parses the commands of a connection. Its buffer grows while the client pipelines, so that
// one read yields a full batch of commands (see window.go), and shrinks again afterwards.
type reader struct {
	src        io.Reader
	buf        []byte
	start, end int   // buf[start:end] is unread
	consumed   int64 // bytes consumed since the connection was opened
	filled     bool  // the last read filled the buffer
	smallReads int   // consecutive reads that a small buffer would have held
}

// protocolError is malformed input. As in Redis, it closes the connection.
type protocolError string

func (e protocolError) Error() string { return string(e) }

var errTooLong = errorReply("ERR command is larger than the limit of " + strconv.Itoa(maxRequest>>10) + " KiB")

var errQuotedInline = protocolError("quotes in inline commands are not supported; use a Redis client")

// buffered returns the unread bytes, which are valid until the next read.
func (r *reader) buffered() []byte { return r.buf[r.start:r.end] }

// discard consumes n buffered bytes.
func (r *reader) discard(n int) {
	r.start += n
	r.consumed += int64(n)
}

// fill reads from the connection once. If the buffer is full of unread bytes, it doubles.
func (r *reader) fill() error {
	unread := r.buffered()
	size := max(len(r.buf), smallReadBuffer)
	switch {
	case r.filled && size < largeReadBuffer:
		size = largeReadBuffer
	case len(unread) == size:
		size *= 2
	case len(unread) == 0 && r.smallReads >= shrinkAfter:
		size = smallReadBuffer
	case len(unread) == 0:
		size = min(size, largeReadBuffer)
	}
	if size != len(r.buf) {
		r.buf = make([]byte, size)
	}
	r.start = 0
	r.end = copy(r.buf, unread)

	n, err := r.src.Read(r.buf[r.end:])
	r.end += n
	r.filled = r.end == len(r.buf)
	r.smallReads++
	if r.end >= smallReadBuffer {
		r.smallReads = 0
	}

	if n > 0 {
		return nil // the next read returns the error again
	}
	return err
}

// readCommand reads a command, which is an array of bulk strings or an inline command. A command
// that is too large is consumed without being stored, and reported as errTooLong.
func (r *reader) readCommand() ([]string, error) {
	line, err := r.readLine()
	if err != nil || line == "" {
		return nil, err
	}
	if line[0] != '*' {
		return splitInline(line)
	}

	numArgs, err := strconv.Atoi(line[1:])
	if err != nil || numArgs > protoMaxArgs {
		return nil, protocolError("invalid multibulk length")
	}

	args := make([]string, 0, max(0, min(numArgs, 16)))
	budget := maxRequest
	for range numArgs {
		size, err := r.readBulkLength()
		if err != nil {
			return nil, err
		}

		// Each argument is followed by CRLF, hence size+2 below.
		budget -= size + argOverhead
		if budget < 0 {
			if err := r.copyTo(io.Discard, size+2); err != nil {
				return nil, err
			}
			continue
		}

		var arg strings.Builder
		arg.Grow(size + 2)
		if err := r.copyTo(&arg, size+2); err != nil {
			return nil, err
		}
		args = append(args, arg.String()[:size])
	}

	if budget < 0 {
		return nil, errTooLong
	}
	return args, nil
}

// splitInline splits an inline command into its arguments.
func splitInline(line string) ([]string, error) {
	if strings.ContainsAny(line, `"'`) {
		return nil, errQuotedInline
	}
	return strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune(" \t\r", r) }), nil
}

func (r *reader) readBulkLength() (int, error) {
	line, err := r.readLine()
	if err != nil {
		return 0, err
	}
	if line == "" || line[0] != '$' {
		return 0, protocolError("expected '$'")
	}

	size, err := strconv.Atoi(line[1:])
	if err != nil || size < 0 || size > protoMaxBulk {
		return 0, protocolError("invalid bulk length")
	}
	return size, nil
}

func (r *reader) readLine() (string, error) {
	for {
		input := r.buffered()
		if i := bytes.IndexByte(input[:min(len(input), maxInline)], '\n'); i >= 0 {
			r.discard(i + 1)
			return string(bytes.TrimRight(input[:i], "\r")), nil
		}
		if len(input) >= maxInline {
			return "", protocolError("too big inline request")
		}
		if err := r.fill(); err != nil {
			return "", err
		}
	}
}

// copyTo consumes n bytes and writes them to w, which must not fail.
func (r *reader) copyTo(w io.Writer, n int) error {
	for {
		chunk := r.buffered()
		chunk = chunk[:min(len(chunk), n)]
		_, _ = w.Write(chunk)
		r.discard(len(chunk))
		n -= len(chunk)
		if n == 0 {
			return nil
		}
		if err := r.fill(); err != nil {
			return err
		}
	}
}

// maxFastArgs is the most arguments that a command on the fast path has, including its name.
const maxFastArgs = 8

// Results of peekCommand other than a command's length.
const (
	incomplete  = 0
	unsupported = -1
)

// peekCommand parses the command at the start of input without copying it, and returns its
// arguments and its length in bytes. Malformed and inline commands, and those with more than
// maxFastArgs arguments, are unsupported: readCommand deals with them.
func peekCommand(input []byte, buf *[maxFastArgs][]byte) (args [][]byte, size int) {
	numArgs, at := peekLength(input, 0, '*')
	if at <= 0 { // incomplete or unsupported
		return nil, at
	}
	if numArgs == 0 || numArgs > maxFastArgs {
		return nil, unsupported
	}

	for i := range numArgs {
		length, from := peekLength(input, at, '$')
		end := from + length
		switch {
		case from <= 0:
			return nil, from
		case end+2 > len(input):
			return nil, incomplete
		}
		buf[i] = input[from:end]
		at = end + 2
	}
	return buf[:numArgs], at
}

// peekLength parses a line such as "$12" at input[at:], with up to five digits. next is the
// position after the line, or else incomplete or unsupported.
func peekLength(input []byte, at int, kind byte) (n, next int) {
	if at < len(input) && input[at] != kind {
		return 0, unsupported
	}

	for i := at + 1; i+1 < len(input); i++ {
		switch {
		case input[i] == '\r' && input[i+1] == '\n' && i > at+1:
			return n, i + 2
		case input[i] < '0' || input[i] > '9' || i > at+5:
			return 0, unsupported
		}
		n = 10*n + int(input[i]-'0')
	}

	if bytes.HasSuffix(input[at:], []byte("\n")) {
		return 0, unsupported // a complete line that lacks its carriage return
	}
	return 0, incomplete
}
