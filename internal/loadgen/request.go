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
func (k keys) appendKey(b []byte, n uint64) []byte {
	const digits = "0123456789abcdef"
	b = append(b, k.prefix...)
	for shift := 4 * (keyDigits - 1); shift >= 0; shift -= 4 {
		b = append(b, digits[n>>shift&15])
	}
	return b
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
func newCodec(p *Plan, e *Endpoint, name string, k keys) *codec {
	d := &codec{textAPI: p.usesTextAPI(), name: url.PathEscape(name), query: url.QueryEscape(name), keys: k, ttl: decimal(p.TTL)}
	d.before, d.headers = e.path+"/v1/locks/", " HTTP/1.1\r\nHost: "+e.host+"\r\n"
	if d.textAPI {
		d.before = e.path + "/getLock/"
	}
	if p.APIKey != "" {
		d.headers += "Authorization: Bearer " + p.APIKey + "\r\n"
	}
	if p.Owner > 0 {
		d.tail += `,"owner":"` + strings.Repeat("o", p.Owner) + `"`
	}
	if p.Metadata > 0 {
		d.tail += `,"metadata":"` + strings.Repeat("m", p.Metadata) + `"`
	}
	if p.Slots > 0 {
		d.tail += `,"slots":` + strconv.Itoa(p.Slots)
	}
	d.tail += "}"
	return d
}

// decimal formats a duration in seconds.
func decimal(d time.Duration) string { return strconv.FormatFloat(d.Seconds(), 'f', -1, 64) }

func (d *codec) appendName(b []byte, n uint64) []byte {
	return strconv.AppendUint(append(b, d.name...), n, 10)
}

// acquire appends an acquire request. name and key are the numbers of the lock and the lock key.
// wait is in seconds, or empty for no wait.
func (d *codec) acquire(b []byte, name, key uint64, wait string) []byte {
	if d.textAPI {
		return d.textAcquire(b, name, wait)
	}
	b = append(append(b, "POST "...), d.before...)
	b = append(d.appendName(b, name), d.headers...)
	size := len(`{"key":"","ttl":`) + keyLength + len(d.ttl) + len(d.tail)
	if wait != "" {
		size += len(`,"wait":`) + len(wait)
	}
	b = appendLength(b, size)
	b = append(d.keys.appendKey(append(b, `{"key":"`...), key), `","ttl":`...)
	b = append(b, d.ttl...)
	if wait != "" {
		b = append(append(b, `,"wait":`...), wait...)
	}
	return append(b, d.tail...)
}

func (d *codec) textAcquire(b []byte, name uint64, wait string) []byte {
	b = append(append(b, "GET "...), d.before...)
	b = append(d.appendName(b, name), '/')
	b = append(b, d.ttl...)
	if wait != "" {
		b = append(append(b, "?timeout="...), wait...)
	}
	return append(append(b, d.headers...), "\r\n"...)
}

// renew appends a renewal request.
func (d *codec) renew(b []byte, name, key uint64) []byte {
	b = append(append(b, "POST "...), d.before...)
	b = append(append(d.appendName(b, name), "/renew"...), d.headers...)
	b = appendLength(b, len(`{"key":""}`)+keyLength)
	return append(d.keys.appendKey(append(b, `{"key":"`...), key), `"}`...)
}

// release appends a request that releases a lease or cancels a wait. The text API generates lock
// keys on the server, so it uses given instead of key.
func (d *codec) release(b []byte, name, key uint64, given []byte) []byte {
	if d.textAPI {
		b = append(append(b, "GET "...), strings.TrimSuffix(d.before, "getLock/")...)
		b = append(d.appendName(append(b, "releaseLock/"...), name), '/')
		return append(append(append(b, given...), d.headers...), "\r\n"...)
	}
	b = append(append(b, "DELETE "...), d.before...)
	b = append(append(d.appendName(b, name), d.headers...), "Lock-Key: "...)
	return append(d.keys.appendKey(b, key), "\r\n\r\n"...)
}

// list appends a request that lists the first lock of this run, with its queue length.
func (d *codec) list(b []byte) []byte {
	b = append(append(b, "GET "...), strings.TrimSuffix(d.before, "/")...)
	b = append(append(b, "?limit=1&prefix="...), d.query...)
	return append(append(b, d.headers...), "\r\n"...)
}

// appendLength appends the last headers of a request with a JSON body of n bytes.
func appendLength(b []byte, n int) []byte {
	b = append(b, "Content-Type: application/json\r\nContent-Length: "...)
	return append(strconv.AppendInt(b, int64(n), 10), "\r\n\r\n"...)
}

// granted returns an error code unless the response to an acquire is a grant. For the text API, it
// also returns the lock key.
func (d *codec) granted(resp *Response) (key []byte, code string) {
	switch {
	case resp.Status != 200:
		return nil, resp.code()
	case d.textAPI && len(resp.Body) != keyLength:
		return nil, "held"
	case d.textAPI:
		return resp.Body, ""
	}
	return nil, ""
}

// done returns an error code unless the response to a release or renewal reports success.
func (d *codec) done(resp *Response) (code string) {
	switch {
	case resp.Status != 200:
		return resp.code()
	case d.textAPI && string(resp.Body) != "released":
		return "not_held"
	}
	return ""
}
