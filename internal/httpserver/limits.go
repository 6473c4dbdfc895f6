package httpserver

import "time"

// All limits of HTTP.
const (
	// MaxHeader and MaxBody are those of a request, in bytes.
	MaxHeader, MaxBody = 16 << 10, 64 << 10
	// That connections cannot be accepted is told again after so many seconds.
	logInterval = 60
	// HTTP/2 streams of one connection.
	maxStreams = 128

	// IdleTimeout is for how long a client may keep the server waiting: before its first request, within one, and between two. It also
	// bounds the TLS handshake. While connections are scarce, conn.HurriedTimeout counts.
	IdleTimeout = 2 * time.Minute
	// An answer that waited for nothing is written within this time after the header of its request was read. That the body
	// did not come in time has to get through, too.
	writeTimeout = IdleTimeout + DeliverTimeout
	// DeliverTimeout is what an answer after a wait, and each piece of a streamed one, gets.
	DeliverTimeout = 10 * time.Second
)
