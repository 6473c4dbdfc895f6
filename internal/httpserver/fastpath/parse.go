package fastpath

import (
	"bytes"
	"net/http"
	"net/textproto"
	"net/url"
	"strings"
)

// verdict classifies the buffered data.
type verdict uint8

const (
	simple  verdict = iota // a complete simple request, possibly followed by more data
	partial                // a prefix of what may be a simple request
	other                  // anything else, which net/http must handle
	nothing                // stray bytes that need no response
)

// maxLines is the maximum number of header lines in a simple request.
const maxLines = 24

// parser parses a connection's simple requests. Clients mostly repeat the same header lines, so the
// parser caches the last header for each method, and parses only the lines that differ.
type parser struct {
	headers [len(methods)]cachedHeader
	url     url.URL
	body    body

	cachedHeader *cachedHeader // header of the last parsed request
	target       string
	bodyBytes    []byte // its body
}

var methods = [...]string{http.MethodGet, http.MethodPost, http.MethodDelete, http.MethodPut}

// cachedHeader is a cached request header.
type cachedHeader struct {
	lines  []line
	header http.Header // built from lines, without Host
	host   string
	length int // Content-Length, or 0 if absent
}

// line is a cached header line.
type line struct {
	raw   []byte
	name  string // in canonical form
	value []string
}

// parse parses the start of b. If that is a complete simple request, n is its length. The request
// is valid until the next call, and its body aliases b.
func (p *parser) parse(b []byte) (n int, kind verdict) {
	method, rest, kind := cutMethod(b)
	if kind != simple {
		return 0, kind
	}
	end := bytes.Index(rest, headEnd)
	if end < 0 {
		return 0, unfinished(rest)
	}

	target, lines, ok := cutTarget(rest[:end+len(crlf)])
	if !ok || !p.setTarget(target) {
		return 0, other
	}

	header := &p.headers[method]
	if !header.read(lines) {
		header.lines = header.lines[:0] // the cache now mixes lines of two requests
		return 0, other
	}

	rest = rest[end+len(headEnd):]
	if header.length > len(rest) {
		return 0, partial
	}
	p.cachedHeader, p.bodyBytes = header, rest[:header.length]
	return len(b) - len(rest) + header.length, simple
}

var (
	crlf    = []byte("\r\n")
	headEnd = []byte("\r\n\r\n")
	version = []byte(" HTTP/1.1")
)

// cutMethod removes the method and the following space from b.
func cutMethod(b []byte) (method int, rest []byte, kind verdict) {
	for i, name := range methods {
		switch {
		case len(b) > len(name) && b[len(name)] == ' ' && string(b[:len(name)]) == name:
			return i, b[len(name)+1:], simple
		case len(b) <= len(name) && string(b) == name[:len(b)]:
			return 0, nil, partial
		}
	}
	return 0, nil, other
}

// unfinished classifies an incomplete header. A bare "\n" line ending is left to net/http, which
// accepts it.
func unfinished(b []byte) verdict {
	for i, c := range b {
		if c == '\n' && (i == 0 || b[i-1] != '\r') {
			return other
		}
	}
	return partial
}

// cutTarget splits the request target from the header lines. All lines of head end in "\r\n".
func cutTarget(head []byte) (target, lines []byte, ok bool) {
	end := bytes.Index(head, crlf)
	first, lines := head[:end], head[end+len(crlf):]
	target, ok = bytes.CutSuffix(first, version)
	if !ok || len(target) == 0 || target[0] != '/' {
		return nil, nil, false
	}

	path, query, hasQuery := bytes.Cut(target, []byte("?"))
	return target, lines, all(path, isTargetChar) && (!hasQuery || (len(query) > 0 && all(query, isTargetChar)))
}

// setTarget stores the target as net/http would. It returns false if an escape is invalid.
func (p *parser) setTarget(target []byte) bool {
	p.target = string(target)
	path, query, _ := strings.Cut(p.target, "?")
	if !strings.Contains(path, "%") {
		p.url = url.URL{Path: path, RawQuery: query}
		return true
	}

	parsed, err := url.ParseRequestURI(p.target)
	if err == nil {
		p.url = *parsed
	}
	return err == nil
}

// read updates the cache from the header lines, and reports whether they are simple.
func (f *cachedHeader) read(lines []byte) bool {
	n, same, renamed := 0, true, false
	for ; len(lines) > 0; n++ {
		if n == maxLines {
			return false
		}
		end := bytes.Index(lines, crlf)
		raw := lines[:end]
		lines = lines[end+len(crlf):]
		if n < len(f.lines) && bytes.Equal(f.lines[n].raw, raw) {
			continue
		}

		same = false
		if n == len(f.lines) {
			f.lines = append(f.lines, line{})
		}
		oldName := f.lines[n].name
		if !f.lines[n].read(raw) {
			return false
		}
		renamed = renamed || f.lines[n].name != oldName
	}

	switch {
	case n < len(f.lines) || renamed:
		f.lines = f.lines[:n]
		return f.rebuild()
	case !same:
		return f.parseHostAndLength() // f.header aliases the lines' values, so it is already current
	}
	return f.host != "" // the cache is current, but still empty if the first request has no headers
}

// read parses one line. It returns false if net/http would alter the line, or if the line affects
// the connection.
func (l *line) read(raw []byte) bool {
	name, value, ok := bytes.Cut(raw, []byte(":"))
	if !ok || len(name) == 0 || !all(name, isTokenChar) || !all(value, isValueChar) {
		return false
	}

	text := string(bytes.Trim(value, " "))
	if l.value == nil {
		l.value = make([]string, 1)
	}
	if !bytes.HasPrefix(l.raw, raw[:len(name)+1]) { // often only the value differs
		l.name = textproto.CanonicalMIMEHeaderKey(string(name))
	}
	l.raw, l.value[0] = append(l.raw[:0], raw...), text

	switch l.name {
	case "Connection":
		return text == "keep-alive"
	case "Transfer-Encoding", "Expect", "Upgrade", "Trailer", "Te", "Http2-Settings", "Pragma", "Proxy-Connection":
		return false
	}
	return true
}

// rebuild rebuilds f.header from the lines. It returns false if a header is repeated.
func (f *cachedHeader) rebuild() bool {
	if f.header == nil {
		f.header = make(http.Header)
	}
	clear(f.header)

	for i := range f.lines {
		line := &f.lines[i]
		if _, twice := f.header[line.name]; twice {
			return false
		}
		f.header[line.name] = line.value
	}
	delete(f.header, "Host")
	return f.parseHostAndLength()
}

// parseHostAndLength extracts and validates Host and Content-Length.
func (f *cachedHeader) parseHostAndLength() bool {
	f.host, f.length = "", 0
	for i := range f.lines {
		switch line := &f.lines[i]; line.name {
		case "Host":
			f.host = line.value[0]
		case "Content-Length":
			if f.length = decimal(line.value[0]); f.length < 0 {
				return false
			}
		}
	}
	return f.host != "" && isHost(f.host)
}

// decimal parses a number of up to four digits. It returns -1 if s is anything else.
func decimal(s string) int {
	if s == "" || len(s) > 4 {
		return -1
	}

	n := 0
	for _, c := range []byte(s) {
		if c < '0' || c > '9' {
			return -1
		}
		n = 10*n + int(c-'0')
	}
	return n
}

func all(b []byte, allowed [256]bool) bool {
	for _, c := range b {
		if !allowed[c] {
			return false
		}
	}
	return true
}

func isHost(s string) bool {
	for i := range len(s) {
		if !isHostChar[s[i]] {
			return false
		}
	}
	return true
}

const alphanumeric = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"

var (
	// Characters that URL encoding leaves unchanged in a path, and the one that starts an escape.
	isTargetChar = chars(alphanumeric + "-._~/:@$&+,;=%")
	isHostChar   = chars(alphanumeric + "-.:[]")
	isTokenChar  = chars(alphanumeric + "-_")
	isValueChar  = func() (is [256]bool) {
		for c := byte(' '); c <= '~'; c++ {
			is[c] = true
		}
		return is
	}()
)

func chars(s string) (is [256]bool) {
	for _, c := range []byte(s) {
		is[c] = true
	}
	return is
}
