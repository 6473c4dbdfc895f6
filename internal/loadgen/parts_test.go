package loadgen

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/iotest"
	"time"
)

func TestReadResponse(t *testing.T) {
	big := strings.Repeat("x", 3*readBuffer)
	for _, tt := range []struct {
		name, text string
		want       Response
		bad        bool
	}{
		{"length", "HTTP/1.1 200 OK\r\nContent-Length: 3\r\nDate: x\r\n\r\nabc", Response{Status: 200, Body: []byte("abc")}, false},
		{"other case", "HTTP/1.1 200 OK\r\ncontent-length:3\r\n\r\nabc", Response{Status: 200, Body: []byte("abc")}, false},
		{"no reason phrase", "HTTP/1.1 200\r\ncontent-length: 0\r\n\r\n", Response{Status: 200}, false},
		{"chunks", "HTTP/1.1 404 X\r\nTransfer-Encoding: chunked\r\n\r\n2;x=y\r\nab\r\n1\r\nc\r\n0\r\nA: b\r\n\r\n", Response{Status: 404, Body: []byte("abc")}, false},
		{"nothing", "HTTP/1.1 204 No Content\r\n\r\n", Response{Status: 204}, false},
		{"after an informational response", "HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\nHTTP/1.0 500 X\r\nConnection: close\r\nContent-Length: 1\r\n\r\nz", Response{Status: 500, Body: []byte("z"), last: true}, false},
		{"big", "HTTP/1.1 200 OK\r\nContent-Length: 6144\r\n\r\n" + big, Response{Status: 200, Body: []byte(big)}, false},
		{"no length", "HTTP/1.1 200 OK\r\n\r\nabc", Response{}, true},
		{"bad length", "HTTP/1.1 200 OK\r\nContent-Length: -1\r\n\r\n", Response{}, true},
		{"excessive length", "HTTP/1.1 200 OK\r\nContent-Length: 99999999999\r\n\r\n", Response{}, true},
		{"bad chunk", "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n-2\r\nab\r\n", Response{}, true},
		{"long chunk", "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nab\r\n", Response{}, true},
		{"no HTTP", "SSH-2.0-server_1.0\r\n", Response{}, true},
		{"no number", "HTTP/1.1 2x0 OK\r\n\r\n", Response{}, true},
		{"long line", "HTTP/1.1 200 OK\r\nA: " + big + "\r\n\r\n", Response{}, true},
	} {
		for pieces, in := range map[string]io.Reader{"whole": strings.NewReader(tt.text), "bytes": iotest.OneByteReader(strings.NewReader(tt.text))} {
			c := &Conn{in: bufio.NewReaderSize(in, readBuffer)}
			got, err := c.read()
			if tt.bad {
				if !errors.Is(err, errMalformed) {
					t.Errorf("%s, %s: got %v, %v, want errMalformed", tt.name, pieces, got, err)
				}
				continue
			}
			if err != nil || got.Status != tt.want.Status || !bytes.Equal(got.Body, tt.want.Body) || got.last != tt.want.last {
				t.Errorf("%s, %s: got %+v, %v, want %+v", tt.name, pieces, got, err, tt.want)
			}
			if rest, _ := io.ReadAll(c.in); len(rest) > 0 {
				t.Errorf("%s, %s: %q was left unread", tt.name, pieces, rest)
			}
		}
	}
	for _, cut := range []string{"", "HTTP/1.1 200 OK\r\n", "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nab", "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab"} {
		c := &Conn{in: bufio.NewReaderSize(strings.NewReader(cut), readBuffer)}
		if a, err := c.read(); err == nil {
			t.Errorf("truncated input %q: got %+v, want an error", cut, a)
		}
	}
}

func FuzzReadResponse(f *testing.F) {
	f.Add([]byte("HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nabc"))
	f.Add([]byte("HTTP/1.1 404 X\r\nTransfer-Encoding: chunked\r\n\r\n2;x=y\r\nab\r\n0\r\n\r\n"))
	f.Fuzz(func(t *testing.T, text []byte) {
		c := &Conn{in: bufio.NewReaderSize(bytes.NewReader(text), readBuffer)}
		if a, err := c.read(); err == nil && (a.Status < 200 || a.Status > 999 || len(a.Body) > len(text)) {
			t.Errorf("input %q: got impossible status %d or body %q", text, a.Status, a.Body)
		}
	})
}

// The hand-written requests must be valid for net/http.
func TestRequestsAreValidHTTP(t *testing.T) {
	p := &Plan{Interface: V1, APIKey: "open", TTL: 1500 * time.Millisecond, Owner: 3, Metadata: 2}
	e, err := NewEndpoint("http://host:81/deep/", nil)
	if err != nil {
		t.Fatal(err)
	}
	k := newKeys()
	key := string(k.appendKey(nil, 77))
	v1 := newCodec(p, e, "a b/&", k)
	text := *p
	text.Interface = Text
	old := newCodec(&text, e, "a b/&", k)
	given := []byte("0123456789abcdef0123456789abcdef")
	for name, tt := range map[string]struct {
		request           []byte
		method, uri, body string
		lockKey           string
	}{
		"acquire":      {v1.acquire(nil, 5, 77, "-1"), "POST", "/deep/v1/locks/a%20b%2F&5", `{"key":"` + key + `","ttl":1.5,"wait":-1,"owner":"ooo","metadata":"mm"}`, ""},
		"try":          {v1.acquire(nil, 5, 77, ""), "POST", "/deep/v1/locks/a%20b%2F&5", `{"key":"` + key + `","ttl":1.5,"owner":"ooo","metadata":"mm"}`, ""},
		"renew":        {v1.renew(nil, 5, 77), "POST", "/deep/v1/locks/a%20b%2F&5/renew", `{"key":"` + key + `"}`, ""},
		"release":      {v1.release(nil, 5, 77, nil), "DELETE", "/deep/v1/locks/a%20b%2F&5", "", key},
		"list":         {v1.list(nil), "GET", "/deep/v1/locks?limit=1&prefix=a+b%2F%26", "", ""},
		"text acquire": {old.acquire(nil, 5, 77, "-1"), "GET", "/deep/getLock/a%20b%2F&5/1.5?timeout=-1", "", ""},
		"text try":     {old.acquire(nil, 5, 77, ""), "GET", "/deep/getLock/a%20b%2F&5/1.5", "", ""},
		"text release": {old.release(nil, 5, 77, given), "GET", "/deep/releaseLock/a%20b%2F&5/" + string(given), "", ""},
	} {
		in := bufio.NewReader(bytes.NewReader(tt.request))
		r, err := http.ReadRequest(in)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		body, err := io.ReadAll(r.Body)
		if r.Method != tt.method || r.RequestURI != tt.uri || string(body) != tt.body || err != nil {
			t.Errorf("%s: got %s %s %s, %v, want %s %s %s", name, r.Method, r.RequestURI, body, err, tt.method, tt.uri, tt.body)
		}
		if r.Host != "host:81" || r.Header.Get("Authorization") != "Bearer open" || r.Header.Get("Lock-Key") != tt.lockKey || in.Buffered() > 0 {
			t.Errorf("%s: got unexpected host %q, headers %v, or %d extra bytes", name, r.Host, r.Header, in.Buffered())
		}
		if tt.body != "" && (!json.Valid(body) || r.Header.Get("Content-Type") != "application/json") {
			t.Errorf("%s: got body %s, want JSON with its content type", name, body)
		}
	}
	if len(key) != keyLength || key == string(k.appendKey(nil, 78)) || key == string(newKeys().appendKey(nil, 77)) {
		t.Errorf("got lock key %q, want %d bytes that are unique to the number and the run", key, keyLength)
	}
}

// A late operation is measured from its scheduled start, and no operation starts early.
func TestPacerAvoidsCoordinatedOmission(t *testing.T) {
	b := newPacer(100, 3, 4) // every 10 ms, starting after 7.5 ms
	begun := time.Now()
	b.due = begun.Add(-time.Second)
	for i := range 5 {
		if got, ok := b.next(t.Context()); !ok || !got.Equal(begun.Add(-time.Second+time.Duration(i)*10*time.Millisecond)) {
			t.Errorf("operation %d: got start %s, %v, want its scheduled time", i, got.Sub(begun), ok)
		}
	}
	b.due = time.Now().Add(20 * time.Millisecond)
	if due := b.due; true {
		if got, ok := b.next(t.Context()); !ok || got.Before(due) {
			t.Errorf("got a start %s before the scheduled time, %v", due.Sub(got), ok)
		}
	}
	if free := newPacer(0, 0, 1); free.every != 0 {
		t.Error("got a fixed interval for rate 0, want a closed loop")
	}
}

func TestRecorderCountsOnlyTheMeasuredPeriod(t *testing.T) {
	r := newRecorder(3, "a", "b")
	r.operation(0, time.Second, time.Second)
	r.failed(0, "early")
	r.begin()
	r.operation(0, time.Millisecond, 2*time.Millisecond)
	r.operation(2, 3*time.Millisecond, -1)
	r.operation(3, 0, 100*time.Hour) // an extra worker, with times beyond both bounds
	r.failed(1, "x")
	r.failed(2, "x")
	r.end()
	r.operation(1, time.Second, time.Second)
	ops, times, failures := r.sum()
	if ops != 3 || times[0].TotalCount() != 3 || times[1].TotalCount() != 2 || len(failures) != 1 || failures["x"] != 2 || r.unmeasured.Load() != 2 {
		t.Errorf("got %d operations, %d and %d latencies, errors %v, %d outside; want 3, 3 and 2, x:2, 2", ops, times[0].TotalCount(), times[1].TotalCount(), failures, r.unmeasured.Load())
	}
	if most, least := r.extremes(); most != 1 || least != 0 {
		t.Errorf("got extremes %d and %d, want 1 and 0", most, least)
	}
	if r.total() != 7 {
		t.Errorf("got total %d, want 7", r.total())
	}
}

func TestFailureCodes(t *testing.T) {
	dial := &net.OpError{Op: "dial", Err: errors.New("x")}
	for want, err := range map[string]error{
		"malformed_answer": errMalformed, "cannot_connect": dial, "connection_lost": io.EOF,
		"no_answer_in_time": &net.OpError{Op: "read", Err: timeoutError{}},
	} {
		if got := failure(err); got != want {
			t.Errorf("failure(%v) = %s, want %s", err, got, want)
		}
	}
}

type timeoutError struct{}

func (timeoutError) Error() string   { return "timeout" }
func (timeoutError) Timeout() bool   { return true }
func (timeoutError) Temporary() bool { return true }
