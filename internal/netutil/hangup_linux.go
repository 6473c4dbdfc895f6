package netutil

import (
	"errors"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// SeesHangups: the system tells of an end of the connection although data is unread before it.
const SeesHangups = true

// HungUp tells whether the other side has closed the connection or its sending half, or the connection is broken. Where
// there is nothing to ask (nil) it has: nobody would ever notice.
func HungUp(raw syscall.RawConn) bool {
	return raw == nil || poll(raw, unix.POLLRDHUP)
}

// wasReset tells whether the connection is broken: nothing can be sent over it any more.
func wasReset(raw syscall.RawConn) bool { return poll(raw, 0) }

// poll tells whether one of the events is there, or an error or a hang-up of both sides, which need not be asked for.
func poll(raw syscall.RawConn, events int16) bool {
	p, _ := probes.Get().(*probe)
	defer probes.Put(p)
	p.fd[0], p.there = unix.PollFd{Events: events}, false
	err := raw.Control(p.look)
	return p.there || err != nil // an error: this side has closed it
}

// probe is a look at a connection. Each grant takes one, so they are used again.
type probe struct {
	fd     [1]unix.PollFd
	atOnce unix.Timespec // zero
	there  bool
	look   func(fd uintptr)
}

var probes = sync.Pool{New: func() any {
	p := &probe{}
	p.look = p.ask
	return p
}}

func (p *probe) ask(fd uintptr) {
	p.fd[0].Fd = int32(fd)
	n, err := unix.Ppoll(p.fd[:], &p.atOnce, nil)
	for errors.Is(err, unix.EINTR) {
		n, err = unix.Ppoll(p.fd[:], &p.atOnce, nil)
	}
	p.there = n > 0
}
