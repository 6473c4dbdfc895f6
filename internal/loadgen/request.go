package loadgen

import (
	"net/url"
	"strconv"
	"strings"
	"time"
)

// keyLength is the length of a lock key.
const keyLength = 32

// keys generates the lock keys of a run, each a common random prefix followed by a number. A lock
// key can be rebuilt from its number, so a million leases need no stored strings.
type keys struct{ prefix string }

// keyDigits is the number of hexadecimal digits in a lock key's number.
const keyDigits = 15

func newKeys() keys { return keys{randomText(keyLength - keyDigits)} }

// appendKey appends the lock key with number n. Only the low 60 bits of n are used.
func (k keys) appendKey(buf []byte, n uint64) []byte {
	const digits = "0123456789abcdef"
	buf = append(buf, k.prefix...)
	for shift := 4 * (keyDigits - 1); shift >= 0; shift -= 4 {
		buf = append(buf, digits[n>>shift&15])
	}
	return buf
}

// codec builds the requests of one API for one endpoint, and interprets the responses. It is safe
// for concurrent use.
type codec struct {
	textAPI bool
	name    string // the prefix of all lock names, escaped for a path
	query   string // the same, escaped for a query
	before  string // the path of an acquire, up to the lock name
	headers string // the end of the request line, and the common headers
	keys    keys
	tail    string // the end of an acquire's body
	ttl     string
}

// newCodec precomputes the parts that all requests share. name is the prefix of the lock names.
func newCodec(plan *Plan, endpoint *Endpoint, name string, lockKeys keys) *codec {
	c := &codec{
		textAPI: plan.usesTextAPI(),
		name:    url.PathEscape(name),
		query:   url.QueryEscape(name),
		keys:    lockKeys,
		ttl:     decimal(plan.TTL),
	}

	c.before, c.headers = endpoint.path+"/v1/locks/", " HTTP/1.1\r\nHost: "+endpoint.host+"\r\n"
	if c.textAPI {
		c.before = endpoint.path + "/getLock/"
	}
	if plan.APIKey != "" {
		c.headers += "Authorization: Bearer " + plan.APIKey + "\r\n"
	}

	if plan.Owner > 0 {
		c.tail += `,"owner":"` + strings.Repeat("o", plan.Owner) + `"`
	}
	if plan.Metadata > 0 {
		c.tail += `,"metadata":"` + strings.Repeat("m", plan.Metadata) + `"`
	}
	if plan.Slots > 0 {
		c.tail += `,"slots":` + strconv.Itoa(plan.Slots)
	}
	c.tail += "}"
	return c
}

// decimal formats a duration in seconds.
func decimal(d time.Duration) string { return strconv.FormatFloat(d.Seconds(), 'f', -1, 64) }

func (c *codec) appendName(buf []byte, n uint64) []byte {
	return strconv.AppendUint(append(buf, c.name...), n, 10)
}

// acquire appends an acquire request. name and key are the numbers of the lock and the lock key.
// wait is in seconds, or empty for no wait.
func (c *codec) acquire(buf []byte, name, key uint64, wait string) []byte {
	if c.textAPI {
		return c.textAcquire(buf, name, wait)
	}

	buf = append(append(buf, "POST "...), c.before...)
	buf = append(c.appendName(buf, name), c.headers...)

	size := len(`{"key":"","ttl":`) + keyLength + len(c.ttl) + len(c.tail)
	if wait != "" {
		size += len(`,"wait":`) + len(wait)
	}
	buf = appendLength(buf, size)

	buf = append(c.keys.appendKey(append(buf, `{"key":"`...), key), `","ttl":`...)
	buf = append(buf, c.ttl...)
	if wait != "" {
		buf = append(append(buf, `,"wait":`...), wait...)
	}
	return append(buf, c.tail...)
}

func (c *codec) textAcquire(buf []byte, name uint64, wait string) []byte {
	buf = append(append(buf, "GET "...), c.before...)
	buf = append(c.appendName(buf, name), '/')
	buf = append(buf, c.ttl...)
	if wait != "" {
		buf = append(append(buf, "?timeout="...), wait...)
	}
	return append(append(buf, c.headers...), "\r\n"...)
}

// renew appends a renewal request.
func (c *codec) renew(buf []byte, name, key uint64) []byte {
	buf = append(append(buf, "POST "...), c.before...)
	buf = append(append(c.appendName(buf, name), "/renew"...), c.headers...)
	buf = appendLength(buf, len(`{"key":""}`)+keyLength)
	return append(c.keys.appendKey(append(buf, `{"key":"`...), key), `"}`...)
}

// release appends a request that releases a lease or cancels a wait. The text API generates lock
// keys on the server, so it uses given instead of key.
func (c *codec) release(buf []byte, name, key uint64, given []byte) []byte {
	if c.textAPI {
		buf = append(append(buf, "GET "...), strings.TrimSuffix(c.before, "getLock/")...)
		buf = append(c.appendName(append(buf, "releaseLock/"...), name), '/')
		return append(append(append(buf, given...), c.headers...), "\r\n"...)
	}

	buf = append(append(buf, "DELETE "...), c.before...)
	buf = append(append(c.appendName(buf, name), c.headers...), "Lock-Key: "...)
	return append(c.keys.appendKey(buf, key), "\r\n\r\n"...)
}

// list appends a request that lists the first lock of this run, with its queue length.
func (c *codec) list(buf []byte) []byte {
	buf = append(append(buf, "GET "...), strings.TrimSuffix(c.before, "/")...)
	buf = append(append(buf, "?limit=1&prefix="...), c.query...)
	return append(append(buf, c.headers...), "\r\n"...)
}

// appendLength appends the last headers of a request with a JSON body of n bytes.
func appendLength(buf []byte, n int) []byte {
	buf = append(buf, "Content-Type: application/json\r\nContent-Length: "...)
	return append(strconv.AppendInt(buf, int64(n), 10), "\r\n\r\n"...)
}

// granted returns an error code unless the response to an acquire is a grant. For the text API, it
// also returns the lock key.
func (c *codec) granted(resp *Response) (key []byte, code string) {
	switch {
	case resp.Status != 200:
		return nil, resp.code()
	case c.textAPI && len(resp.Body) != keyLength:
		return nil, "held"
	case c.textAPI:
		return resp.Body, ""
	}
	return nil, ""
}

// done returns an error code unless the response to a release or renewal reports success.
func (c *codec) done(resp *Response) (code string) {
	switch {
	case resp.Status != 200:
		return resp.code()
	case c.textAPI && string(resp.Body) != "released":
		return "not_held"
	}
	return ""
}
