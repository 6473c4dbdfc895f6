// Package delay is a TCP proxy that makes a server on this machine seem far away, for tests and
// benchmarks. It adds latency, but no jitter or packet loss.
package delay

import (
	"bytes"
	"net"
	"time"
)

// maxChunks is how many reads can be in transit in one direction before the sender must wait.
const maxChunks = 1024

// Serve forwards the connections of l to target until l is closed. It delays each direction by half
// of roundTrip, and a new connection by a whole one, as TCP's handshake would.
func Serve(l net.Listener, target string, roundTrip time.Duration) {
	for {
		in, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			time.Sleep(roundTrip)
			out, err := net.Dial("tcp", target)
			if err != nil {
				_ = in.Close()
				return
			}
			go relay(in, out, roundTrip/2, sleep)
			relay(out, in, roundTrip/2, sleep)
		}()
	}
}

// Join starts to pass the data of each connection to the other, delayed by half of roundTrip. Unlike
// Serve, it works in a testing/synctest bubble.
func Join(a, b net.Conn, roundTrip time.Duration) {
	go relay(a, b, roundTrip/2, time.Sleep)
	go relay(b, a, roundTrip/2, time.Sleep)
}

// relay passes on each chunk of data, and finally the end of the stream, oneWay after it arrived.
func relay(from, to net.Conn, oneWay time.Duration, sleep func(time.Duration)) {
	type chunk struct {
		due  time.Time
		data []byte
	}
	inTransit := make(chan chunk, maxChunks)
	go func() {
		defer close(inTransit)
		buf := make([]byte, 32<<10)
		for {
			n, err := from.Read(buf)
			inTransit <- chunk{time.Now().Add(oneWay), bytes.Clone(buf[:n])}
			if err != nil {
				return
			}
		}
	}()
	for c := range inTransit {
		sleep(time.Until(c.due))
		_, _ = to.Write(c.data) // after a failure, the opposite relay closes from
	}
	_ = to.Close()
}
