package httpserver

import "time"

// The limits of the HTTP layer.
const (
	// MaxHeader and MaxBody limit the size of a request, in bytes.
	MaxHeader, MaxBody = 16 << 10, 64 << 10
	// logInterval is the minimum time between two logged Accept errors.
	logInterval = time.Minute
	// maxStreams limits the concurrent HTTP/2 streams of a connection.
	maxStreams = 128

	// IdleTimeout is how long a client may stall before, during or between requests, and during the
	// TLS handshake. While connections are scarce, the limiter in netutil applies a shorter
	// timeout.
	IdleTimeout = 2 * time.Minute
	// writeTimeout bounds a request that does not wait in a queue, counted from its headers. It
	// exceeds IdleTimeout so that the response to a body timeout can still be written.
	writeTimeout = IdleTimeout + DeliverTimeout
	// DeliverTimeout bounds writing the response after a wait, and each chunk of a stream.
	DeliverTimeout = 10 * time.Second
)
