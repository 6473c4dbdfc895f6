package transport

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"net/http"
	"testing"
	"time"
)

// The slower parser would cost every client CPU just when the load is highest.
func TestBusyResponseIsSimple(t *testing.T) {
	const response = "HTTP/1.1 200 OK\r\nServer-Busy: cpu\r\nContent-Length: 2\r\n\r\n{}"
	conn := &Conn{reader: bufio.NewReader(bytes.NewBufferString(response))}
	_, _ = conn.reader.Peek(1)

	if got := conn.readSimple(); got.Status != http.StatusOK || !got.Busy {
		t.Errorf("got %+v, want a busy response with status 200", got)
	}
}

// RFC 9112, section 5.2, has a client replace each fold with a space. nginx passes such headers on.
func TestHeaderMaySpanLines(t *testing.T) {
	for name, header := range map[string]string{
		"space":                     "Policy: a;\r\n b\r\nContent-Length: 2",
		"tab":                       "Content-Length: 2\r\nPolicy: a;\r\n\tb",
		"line feed":                 "Policy: a;\n b\r\nContent-Length: 2",
		"blank continuation":        "Policy: a\r\n \r\nContent-Length: 2",
		"continuation like a field": "Policy: a\r\n Content-Length: 1\r\nContent-Length: 2",
		"folded length":             "Content-Length:\r\n 2",
	} {
		t.Run(name, func(t *testing.T) {
			socket, _ := net.Pipe()
			response := "HTTP/1.1 200 OK\r\n" + header + "\r\n\r\n{}"
			conn := &Conn{pool: &pool{}, conn: socket, reader: bufio.NewReader(bytes.NewBufferString(response))}

			got, keep, err := conn.receive(&Request{Method: http.MethodGet, Path: "/x"}, time.Time{})

			if err != nil || string(got.Body) != "{}" || !keep {
				t.Errorf("got the body %q, the error %v, and a reusable connection: %t", got.Body, err, keep)
			}
		})
	}
}

// FuzzReadSimple compares readSimple with net/http.
func FuzzReadSimple(f *testing.F) {
	for _, response := range []string{
		"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}",
		"HTTP/1.1 200 OK\r\ncontent-length:2 \r\nDate: x\r\n\r\n{}HTTP/1.1 200",
		"HTTP/1.1 200 OK\r\nserver-busy:cpu\r\nContent-Length: 2\r\n\r\n{}",
		"HTTP/1.1 202 Accepted\r\nContent-Length: 5\r\n\r\n{}",
		"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\n{}",
		"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-Length: 3\r\n\r\n{}",
		"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n",
		"HTTP/1.1 200 OK\r\nX: y\r\n Content-Length: 2\r\n\r\n{}",
		"HTTP/1.1 204 No Content\r\nContent-Length: 0\r\n\r\n",
		"HTTP/1.1 200\r\n\r\n",
		"HTTP/1.1 200 OK\r\nContent-Digest: 1\r\n\r\n{}",
		"HTTP/1.1 200\r\nContent-Length: +1\r\n\r\n{}",
		"HTTP/1.1 200 OK\nContent-Length: 2\n\r\n\r\n{}",
		"HTTP/1.1 20x OK\r\nContent-Length: 2\r\n\r\n{}",
		"HTTP/1.1 204 No\n\nContent\r\nContent-Length: 0\r\n\r\n",
		"HTTP/1.1 204 No Content\r\nContent-Length: 2\r\n\r\n{}",
	} {
		f.Add([]byte(response))
	}
	f.Fuzz(func(t *testing.T, response []byte) {
		l := &Conn{reader: bufio.NewReader(bytes.NewReader(response))}
		_, _ = l.reader.Peek(1)
		simple := l.readSimple()
		status, body := simple.Status, simple.Body
		if status == 0 {
			if whole, _ := io.ReadAll(l.reader); !bytes.Equal(whole, response) {
				t.Fatalf("readSimple failed but consumed %q", response[:len(response)-len(whole)])
			}
			return
		}
		in := bufio.NewReader(bytes.NewReader(response))
		resp, err := http.ReadResponse(in, nil)
		if err != nil {
			return // net/http is stricter about header fields that do not matter here
		}
		want, err := io.ReadAll(resp.Body)
		if err != nil || status != resp.StatusCode || !bytes.Equal(body, want) || resp.Close {
			t.Fatalf("%d %q, net/http reads %d %q, close %v, %v", status, body, resp.StatusCode, want, resp.Close, err)
		}
		if wantBusy := newResponse(resp, want).Busy; simple.Busy != wantBusy {
			t.Fatalf("Busy is %v, but %v with net/http", simple.Busy, wantBusy)
		}
		rest, _ := io.ReadAll(l.reader)
		if wantRest, _ := io.ReadAll(in); !bytes.Equal(rest, wantRest) {
			t.Fatalf("got %q unread, but net/http leaves %q", rest, wantRest)
		}
	})
}
