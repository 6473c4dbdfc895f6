package redis

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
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
