package server_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"runtime"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// discard is a ResponseWriter that does nothing, so that only the handler is measured.
type discard struct{ h http.Header }

func (d *discard) Header() http.Header         { return d.h }
func (d *discard) Write(b []byte) (int, error) { return len(b), nil }
func (d *discard) WriteHeader(int)             {}

// benchmark measures a request from ServeHTTP to the backend and back.
func benchmark(b *testing.B, method, target, body string, headers http.Header) {
	s := servertest.NewEcho(b).Server
	u, err := url.ParseRequestURI(target)
	if err != nil {
		b.Fatal(err)
	}
	reader := bytes.NewReader([]byte(body))
	r := (&http.Request{
		Method: method, URL: u, Host: "localhost", Header: headers, Body: io.NopCloser(reader), ContentLength: int64(len(body)), ProtoMajor: 1, ProtoMinor: 1,
	}).WithContext(context.Background())
	w := &discard{make(http.Header, 8)}
	b.ReportAllocs()
	for b.Loop() {
		reader.Reset([]byte(body))
		clear(w.h)
		s.ServeHTTP(w, r)
	}
}

func BenchmarkTextAcquire(b *testing.B) { benchmark(b, "GET", "/getLock/my-lock/30", "", nil) }

func BenchmarkTextRelease(b *testing.B) {
	benchmark(b, "GET", "/releaseLock/my-lock/"+servertest.CanaryKey, "", nil)
}

func BenchmarkV1Acquire(b *testing.B) {
	benchmark(b, "POST", "/v1/locks/my-lock", `{"ttl":30,"key":"`+servertest.CanaryKey+`","owner":"worker-7"}`, http.Header{"Content-Type": httpserver.JSONType})
}

func BenchmarkV1Release(b *testing.B) {
	benchmark(b, "DELETE", "/v1/locks/my-lock", "", http.Header{"Lock-Key": {servertest.CanaryKey}})
}

// BenchmarkPairsOverHTTP runs uncontended acquire/release cycles over 64 connections to an
// in-memory server. The client runs in the same process.
func BenchmarkPairsOverHTTP(b *testing.B) {
	n, err := node.Open(b.Context(), node.Config{})
	if err != nil {
		b.Fatal(err)
	}
	s, err := server.New(server.Config{Backend: n, Listen: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		b.Fatal(err)
	}
	if err := s.Listen(); err != nil {
		b.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- s.Serve() }()
	var number atomic.Int64
	b.SetParallelism(64 / runtime.GOMAXPROCS(0))
	b.RunParallel(func(pb *testing.PB) {
		c, err := net.Dial("tcp", s.Addr().String())
		if err != nil {
			b.Error(err)
			return
		}
		defer c.Close()
		r := bufio.NewReader(c)
		name := fmt.Sprintf("lock-%d", number.Add(1))
		for pb.Next() {
			key := rawGet(b, c, r, "/getLock/"+name)
			if got := rawGet(b, c, r, "/releaseLock/"+name+"/"+key); got != "released" {
				b.Errorf("release: %q", got)
			}
		}
	})
	if err := errors.Join(s.Shutdown(context.Background()), <-served, n.Close()); err != nil {
		b.Error(err)
	}
}

// rawGet is a minimal HTTP client, which parses only the length and the body.
func rawGet(b *testing.B, c net.Conn, r *bufio.Reader, path string) string {
	if _, err := io.WriteString(c, "GET "+path+" HTTP/1.1\r\nHost: localhost\r\n\r\n"); err != nil {
		b.Error(err)
		return ""
	}
	length := 0
	for {
		line, err := r.ReadSlice('\n')
		if err != nil {
			b.Error(err)
			return ""
		}
		if v, ok := bytes.CutPrefix(line, []byte("Content-Length: ")); ok {
			length, _ = strconv.Atoi(string(bytes.TrimSpace(v)))
		}
		if len(line) == 2 {
			break
		}
	}
	body := make([]byte, length)
	_, _ = io.ReadFull(r, body)
	return string(body)
}
