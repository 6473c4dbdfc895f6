package main

import (
	"errors"
	"io"
	"net"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/delay"
)

// isWAN reports whether the nodes are so far apart that they need longer election timeouts.
func (h *host) isWAN() bool { return h.roundTrip > 5*time.Millisecond }

// advertise returns the addresses at which the nodes reach the given peer ports. If the host has a
// round trip, they belong to delaying proxies.
func (h *host) advertise(peers ...string) (advertised []string, err error) {
	if h.roundTrip == 0 {
		return peers, nil
	}
	for _, peer := range peers {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		go delay.Serve(l, peer, h.roundTrip)
		h.proxies, advertised = append(h.proxies, l), append(advertised, l.Addr().String())
	}
	return advertised, nil
}

// ping returns the median round trip through a proxy, including its overhead, in milliseconds.
func ping(roundTrip time.Duration) (float64, error) {
	echo, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	defer func() { _ = echo.Close() }()
	go func() {
		if c, err := echo.Accept(); err == nil {
			_, _ = io.Copy(c, c) // the other end reports a failure
			_ = c.Close()
		}
	}()
	h := &host{roundTrip: roundTrip}
	defer h.stop()
	proxy, err := h.advertise(echo.Addr().String())
	if err != nil {
		return 0, err
	}
	c, err := net.Dial("tcp", proxy[0])
	if err != nil {
		return 0, err
	}
	defer func() { _ = c.Close() }()
	var times figures
	for range 21 {
		begun, b := time.Now(), []byte{0}
		_, writeErr := c.Write(b)
		_, readErr := c.Read(b)
		if err := errors.Join(writeErr, readErr); err != nil {
			return 0, err
		}
		times = append(times, milliseconds(int64(time.Since(begun))))
	}
	return median(times), nil
}
