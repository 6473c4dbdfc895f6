//go:build linux

package e2e

import (
	"bytes"
	"fmt"
	"strings"
	"sync"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// Canary values that must not leak. The owner and metadata may appear only when a client inspects a
// lock or is rejected because it is held. The API key may never appear.
const (
	canaryOwner    = "CanaryOwnerQ7x"
	canaryMetadata = "CanaryMetadataK3v"
	canaryAPIKey   = "CanaryApiKeyZ9w8Y7v6U5t4"
	// canaryName prefixes every lock name. Names may be logged, but must not appear in metrics.
	canaryName = "CanaryName"
)

// newKey returns a new lock key or session ID, and registers it as a secret.
func newKey() string {
	key := harness.NewKey()
	detector.secret(key)
	return key
}

// kind is the source of a piece of captured text.
type kind int

const (
	fromOutput   kind = iota // a server's stdout or stderr
	fromError                // the body of a 4xx or 5xx response
	fromConflict             // the body of a 409, which describes the holder
	fromMetrics
)

// A leakDetector collects the servers' output and the secrets that it must not contain. It is safe
// for concurrent use.
type leakDetector struct {
	mu      sync.Mutex // guards the fields below
	secrets map[string]bool
	pieces  []piece
	outputs []*capture
}

type piece struct {
	kind  kind
	where string
	text  []byte
}

var detector = &leakDetector{secrets: map[string]bool{}}

// secret registers a lock key or session ID.
func (a *leakDetector) secret(key string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.secrets[key] = true
}

func (a *leakDetector) add(k kind, where string, text []byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.pieces = append(a.pieces, piece{k, where, text})
}

func (a *leakDetector) watch(c *capture) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.outputs = append(a.outputs, c)
}

// search returns a description of each leak, panic and data race in the captured text.
func (a *leakDetector) search() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, c := range a.outputs {
		a.pieces = append(a.pieces, piece{fromOutput, c.where, c.bytes()})
	}
	a.outputs = nil
	var leaks []string
	for _, p := range a.pieces {
		leaks = append(leaks, a.searchLocked(p)...)
	}
	return leaks
}

func (a *leakDetector) searchLocked(p piece) []string {
	var leaks []string
	found := func(what string) { leaks = append(leaks, p.where+": "+what) }
	if a.hasSecretLocked(p.text) {
		found("a lock key or session ID")
	}
	for text, allowed := range map[string]bool{
		canaryAPIKey:             false,
		canaryOwner:              p.kind == fromConflict,
		canaryMetadata:           p.kind == fromConflict,
		canaryName:               p.kind != fromMetrics,
		"WARNING: DATA RACE":     false,
		"panic: ":                false,
		"\nfatal error: ":        false,
		"http: superfluous":      false,
		"handler panicked":       false,
		"with an internal error": false,
		"Internal server error":  false,
	} {
		if !allowed && bytes.Contains(p.text, []byte(text)) {
			found(text)
		}
	}
	return leaks
}

// hasSecretLocked looks up every key-sized alphanumeric substring of text.
func (a *leakDetector) hasSecretLocked(text []byte) bool {
	run := 0
	for i, c := range text {
		if strings.IndexByte(harness.KeyAlphabet, c) < 0 {
			run = 0
			continue
		}
		if run++; run >= harness.KeyLength && a.secrets[string(text[i+1-harness.KeyLength:i+1])] {
			return true
		}
	}
	return false
}

func (a *leakDetector) summary() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	size := 0
	for _, p := range a.pieces {
		size += len(p.text)
	}
	return fmt.Sprintf("leak check: none of %d secrets and 4 canaries found in %d captured texts (%d KiB)", len(a.secrets), len(a.pieces), size>>10)
}

// capture records a process's output. It is safe for concurrent use.
type capture struct {
	where string

	mu   sync.Mutex // guards text
	text bytes.Buffer
}

func newCapture(where string) *capture {
	c := &capture{where: where}
	detector.watch(c)
	return c
}

// Write appends p; it never fails.
func (c *capture) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.text.Write(p)
}

func (c *capture) bytes() []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	return bytes.Clone(c.text.Bytes())
}

func (c *capture) String() string { return string(c.bytes()) }
