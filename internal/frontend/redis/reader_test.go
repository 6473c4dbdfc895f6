package redis

import (
	"bytes"
	"io"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"
)

func TestReadBufferGrowsAndShrinks(t *testing.T) {
	input := &bytes.Buffer{}
	r := &reader{src: input}
	read := func(commands int) {
		input.WriteString(strings.Repeat("PING\r\n", commands))
		for range commands {
			if args, err := r.readCommand(); err != nil || len(args) != 1 {
				t.Fatalf("got %q and error %v, want PING", args, err)
			}
		}
	}
	if read(100_000); len(r.buf) != largeReadBuffer {
		t.Errorf("while pipelining: got a buffer of %d bytes, want %d", len(r.buf), largeReadBuffer)
	}
	for range shrinkAfter + 1 {
		read(1)
	}
	if len(r.buf) != smallReadBuffer {
		t.Errorf("afterwards: got a buffer of %d bytes, want %d", len(r.buf), smallReadBuffer)
	}
}

// A client can send these before it logs in. What follows them must not be read as commands.
func TestMalformedInputClosesTheConnection(t *testing.T) {
	withServer(t, func(t *testing.T, s *testServer) {
		for input, want := range map[string]string{
			"*x\r\n":                          "invalid multibulk length",
			"*1048577\r\n":                    "invalid multibulk length",
			"*1\r\n:4\r\nPING\r\n":            "expected '$'",
			"*1\r\n\r\n":                      "expected '$'",
			"*1\r\n$-1\r\n":                   "invalid bulk length",
			"*1\r\n$x\r\n":                    "invalid bulk length",
			"*1\r\n$536870913\r\n":            "invalid bulk length",
			"*1\r\n$18446744073709551615\r\n": "invalid bulk length",
			"SET a 'x y'\r\n":                 string(errQuotedInline),
			strings.Repeat("x", maxInline):    "too big inline request",
		} {
			c := s.connect()
			if err := c.conn.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
				t.Fatal(err)
			}

			go func() { _, _ = io.WriteString(c.conn, input+"PING\r\n") }()
			got, err := io.ReadAll(c.in)

			if want := "-ERR Protocol error: " + want + "\r\n"; err != nil || string(got) != want {
				t.Errorf("%.40q: got %q and error %v, want %q", input, got, err, want)
			}
		}
	})
}

func TestEmptyCommandGetsNoReply(t *testing.T) {
	withServer(t, func(t *testing.T, s *testServer) {
		c := s.connect()
		for _, empty := range []string{"\r\n", "*0\r\n"} {
			if _, err := io.WriteString(c.conn, empty); err != nil {
				t.Fatal(err)
			}
			c.expect("+PONG", "PING")
		}
	})
}

// Otherwise, a client could exhaust the node's memory before it logs in.
func TestCommandThatIsTooLongIsNotStored(t *testing.T) {
	const size = 16 * maxRequest
	r := &reader{src: bytes.NewReader(encode([]string{"ECHO", strings.Repeat("x", size)}))}

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := r.readCommand()
	runtime.ReadMemStats(&after)

	if allocated := after.TotalAlloc - before.TotalAlloc; err != errTooLong || allocated >= size {
		t.Errorf("got error %v after allocating %d bytes, want %v and fewer than %d", err, allocated, errTooLong, size)
	}
}

// FuzzReadCommand checks that the two parsers agree, however the input is split into reads.
func FuzzReadCommand(f *testing.F) {
	for _, s := range []string{
		"PING\r\n", "*2\r\n$3\r\nGET\r\n$1\r\na\r\n*1\r\n", "*-1\r\n", "*0\r\n", "*1\r\n$99999999\r\n", "*1\r\n:1\r\n", "\r\n",
		"*1\n$4\nPING\r\n", "*1\r\n$0\r\n\r\n", "*1\r\n$\n", "*\n",
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		r := &reader{src: iotest.OneByteReader(bytes.NewReader(input))}
		args, err := r.readCommand()
		if err != nil && args != nil || len(strings.Join(args, "")) > len(input) {
			t.Fatalf("%q: got %q and error %v", input, args, err)
		}
		var buf [maxFastArgs][]byte
		peeked, size := peekCommand(input, &buf)
		_, malformed := err.(protocolError)
		if size == incomplete && (err == nil || malformed) && len(input) < maxInline {
			t.Fatalf("%q: peekCommand waits for more input, but readCommand returned %q and error %v", input, args, err)
		}
		equal := slices.EqualFunc(peeked, args, func(a []byte, b string) bool { return string(a) == b })
		if size > 0 && err != errTooLong && (!equal || int64(size) != r.consumed) {
			t.Fatalf("%q: peekCommand got %q in %d bytes, readCommand %q in %d", input, peeked, size, args, r.consumed)
		}
	})
}
