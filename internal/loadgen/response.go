package loadgen

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
)

// Response is an HTTP response.
type Response struct {
	Status int
	Body   []byte // valid until the connection reads its next response
	last   bool   // the server closes the connection after this response
}

// maxBody is the size limit of a response body, in bytes.
const maxBody = 16 << 20

var errMalformed = errors.New("malformed HTTP response")

// read reads the next final response.
func (c *Conn) read() (Response, error) {
	for {
		resp, err := c.readOne()
		if err != nil || resp.Status >= 200 { // skip informational responses
			return resp, err
		}
	}
}

func (c *Conn) readOne() (Response, error) {
	var resp Response
	var err error
	line, err := c.line()
	if err != nil {
		return resp, err
	}
	if resp.Status, err = statusOf(line); err != nil {
		return resp, err
	}

	length, chunked := -1, false
	for {
		if line, err = c.line(); err != nil {
			return resp, err
		}
		if len(line) == 0 {
			break
		}

		// Switch on the lower-case first letter, to skip most headers cheaply.
		switch line[0] | 0x20 {
		case 'c':
			if value, ok := header(line, "content-length"); ok {
				if length, err = strconv.Atoi(string(value)); err != nil || length < 0 || length > maxBody {
					return resp, fmt.Errorf("%w: invalid Content-Length %q", errMalformed, value)
				}
			} else if value, ok := header(line, "connection"); ok {
				resp.last = bytes.EqualFold(value, []byte("close"))
			}
		case 't':
			if value, ok := header(line, "transfer-encoding"); ok {
				chunked = bytes.EqualFold(value, []byte("chunked"))
			}
		}
	}

	resp.Body, err = c.readBody(resp.Status, length, chunked)
	return resp, err
}

// line returns the next line without its terminator. It is valid until the next read.
func (c *Conn) line() ([]byte, error) {
	line, err := c.in.ReadSlice('\n')
	if err != nil {
		if len(line) == readBuffer {
			return nil, fmt.Errorf("%w: a line exceeds %d bytes", errMalformed, readBuffer)
		}
		return nil, err
	}
	line = line[:len(line)-1]
	return bytes.TrimSuffix(line, []byte("\r")), nil
}

// statusOf parses a status line such as "HTTP/1.1 200 OK".
func statusOf(line []byte) (int, error) {
	if len(line) < 12 || string(line[:7]) != "HTTP/1." || line[8] != ' ' {
		return 0, fmt.Errorf("%w: invalid status line %q", errMalformed, line)
	}

	status := 0
	for _, digit := range line[9:12] {
		if digit < '0' || digit > '9' {
			return 0, fmt.Errorf("%w: invalid status line %q", errMalformed, line)
		}
		status = 10*status + int(digit-'0')
	}
	return status, nil
}

// header returns the value of line if it is the named header. name must be lower case.
func header(line []byte, name string) ([]byte, bool) {
	if len(line) <= len(name) || line[len(name)] != ':' || !bytes.EqualFold(line[:len(name)], []byte(name)) {
		return nil, false
	}
	return bytes.TrimSpace(line[len(name)+1:]), true
}

func (c *Conn) readBody(status, length int, chunked bool) ([]byte, error) {
	c.body = c.body[:0]
	switch {
	case status < 200 || status == 204 || status == 304:
		return nil, nil
	case chunked:
		err := c.readChunks()
		return c.body, err
	case length < 0:
		return nil, fmt.Errorf("%w: no Content-Length", errMalformed)
	}
	err := c.append(length)
	return c.body, err
}

// append reads n more bytes into the body.
func (c *Conn) append(n int) error {
	at := len(c.body)
	if cap(c.body) < at+n {
		grown := make([]byte, at, 2*(at+n))
		copy(grown, c.body)
		c.body = grown
	}

	c.body = c.body[:at+n]
	_, err := io.ReadFull(c.in, c.body[at:])
	return err
}

// readChunks reads a body with chunked transfer encoding, which proxies may use.
func (c *Conn) readChunks() error {
	for {
		line, err := c.line()
		if err != nil {
			return err
		}
		sizeText, _, _ := bytes.Cut(line, []byte(";"))
		size, err := strconv.ParseUint(string(bytes.TrimSpace(sizeText)), 16, 32)
		if err != nil || int(size)+len(c.body) > maxBody {
			return fmt.Errorf("%w: invalid chunk size %q", errMalformed, sizeText)
		}
		if size == 0 {
			break
		}

		if err := c.append(int(size)); err != nil {
			return err
		}
		if line, err = c.line(); err != nil || len(line) != 0 {
			return errors.Join(err, errMalformed)
		}
	}

	for {
		if line, err := c.line(); err != nil || len(line) == 0 { // skip the trailers
			return err
		}
	}
}

// code returns the name under which an error response is counted: the code of its problem document,
// or else its HTTP status.
func (resp *Response) code() string {
	const field = `"code":"`
	if at := bytes.Index(resp.Body, []byte(field)); at >= 0 {
		rest := resp.Body[at+len(field):]
		if end := bytes.IndexByte(rest, '"'); end > 0 {
			return string(rest[:end])
		}
	}
	return "http_" + strconv.Itoa(resp.Status)
}
