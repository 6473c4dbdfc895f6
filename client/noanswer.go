package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"syscall"
)

// noAnswerError says why an endpoint did not answer. It does not unwrap: a time-out on the way must not look like the end of the
// caller's context.
type noAnswerError struct {
	text string
	// unsent: the endpoint certainly did not get the request.
	unsent bool
	// hopeless: the address or the certificate is wrong, and the next try will not be better.
	hopeless bool
	// untrusted means that the server's certificate failed verification.
	untrusted bool
}

func (e *noAnswerError) Error() string { return e.text }

// errNoAnswer is the end of attempts that took too long.
var errNoAnswer = errors.New("no answer in time")

// explain says what is wrong with base, and what to do about it. It leaves the rest of the address out: it can have the id of a session in it,
// which is a secret.
func explain(base string, err error) *noAnswerError {
	var u *url.Error
	if errors.As(err, &u) {
		err = u.Err
	}
	var op *net.OpError
	var dns *net.DNSError
	var certificate *tls.CertificateVerificationError
	switch {
	case errors.Is(err, errNoAnswer), errors.Is(err, context.DeadlineExceeded):
		return &noAnswerError{text: "no answer from " + base + " in time"}
	case errors.As(err, &certificate):
		return &noAnswerError{
			text:   fmt.Sprintf("cannot trust the certificate of %s: %v", base, certificate.Err),
			unsent: true, hopeless: true, untrusted: true,
		}
	case errors.Is(err, http.ErrSchemeMismatch):
		plain := "http://" + strings.TrimPrefix(base, "https://")
		return &noAnswerError{text: "the server does not speak HTTPS: write " + plain, unsent: true, hopeless: true}
	case strings.Contains(err.Error(), tlsAnswer):
		return &noAnswerError{text: speaksTLS(base), unsent: true, hopeless: true}
	case errors.Is(err, errHTTP2Only), strings.Contains(err.Error(), http2Response):
		return &noAnswerError{text: base + " speaks only HTTP/2; enable HTTP/1.1 there, or use https", unsent: true, hopeless: true}
	case errors.Is(err, syscall.ECONNREFUSED):
		return &noAnswerError{text: "cannot reach " + base + ": is the server running?", unsent: true}
	case errors.As(err, &dns), errors.As(err, &op) && op.Op == "dial":
		return &noAnswerError{text: fmt.Sprintf("cannot reach %s: %v", base, err), unsent: true}
	}
	return &noAnswerError{text: fmt.Sprintf("lost the connection to %s: %v", base, err)}
}

// tlsAnswer is in the error of net/http when a server sends a TLS alert instead of an answer.
const tlsAnswer = `malformed HTTP response "\x15\x03`

// http2Response is part of the error from net/http when a server responds with an HTTP/2 frame.
const http2Response = `malformed HTTP response "\x00\x00`

var errHTTP2Only = errors.New("the server speaks only HTTP/2")

// speaksTLS says what is wrong with an http address of a server that speaks HTTPS.
func speaksTLS(base string) string {
	return "the server speaks HTTPS: write https://" + strings.TrimPrefix(base, "http://")
}

// troubles are what is wrong with several endpoints, in one sentence.
type troubles []error

func (t troubles) Error() string {
	var all []string
	for _, err := range t {
		if text := err.Error(); !slices.Contains(all, text) {
			all = append(all, text)
		}
	}
	return strings.Join(all, "; ")
}

// Unwrap is for errors.Is and errors.As.
func (t troubles) Unwrap() []error { return t }
