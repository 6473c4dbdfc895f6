package netutil

import (
	"errors"
	"os"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// watcher detects disconnects with its own epoll instance, because the runtime's poller does not
// expose EPOLLRDHUP. That event fires even if there is unread data, and needs no reader, so a
// waiter costs no additional goroutine. The runtime polls the epoll descriptor itself, so the
// watcher needs no thread either.
type watcher struct {
	start sync.Once
	fd    int // the epoll instance, or negative if it could not be created

	mu      sync.Mutex // guards the fields below
	newest  uint64
	watched map[uint64]func()
}

// hangups is shared by the whole process and never stops.
var hangups watcher

// Watch calls gone once, when the peer closes or half-closes the connection, or if it already has.
// It returns an ID that must be passed to [Forget]. A connection can have one watch at a time. If
// the connection cannot be watched, gone is called immediately, because a disconnect could never be
// detected.
func Watch(raw syscall.RawConn, gone func()) uint64 {
	hangups.start.Do(hangups.open)
	name := hangups.enter(gone)
	if raw == nil || hangups.fd < 0 || control(raw, func(fd int) error {
		e := unix.EpollEvent{Events: unix.EPOLLRDHUP | unix.EPOLLONESHOT, Fd: int32(name), Pad: int32(name >> 32)}
		return unix.EpollCtl(hangups.fd, unix.EPOLL_CTL_ADD, fd, &e)
	}) != nil {
		gone()
	}
	return name
}

// Forget cancels a watch. A call of its callback may still be in progress.
func Forget(raw syscall.RawConn, name uint64) {
	hangups.leave(name)
	if raw != nil && hangups.fd >= 0 {
		// This fails harmlessly if the connection is closed, which has removed it from the
		// instance.
		_ = control(raw, func(fd int) error { return unix.EpollCtl(hangups.fd, unix.EPOLL_CTL_DEL, fd, nil) })
	}
}

func control(raw syscall.RawConn, f func(fd int) error) error {
	var failed error
	err := raw.Control(func(fd uintptr) { failed = f(int(fd)) })
	return errors.Join(err, failed)
}

func (w *watcher) open() {
	w.watched = make(map[uint64]func())
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if w.fd = fd; err != nil {
		return
	}
	// os.NewFile registers a non-blocking descriptor with the runtime's poller.
	_ = unix.SetNonblock(fd, true)
	raw, err := os.NewFile(uintptr(fd), "hang-ups").SyscallConn()
	if err != nil {
		_ = unix.Close(fd)
		w.fd = -1
		return
	}
	go w.run(raw)
}

func (w *watcher) enter(gone func()) uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.newest++
	w.watched[w.newest] = gone
	return w.newest
}

// leave removes a watch and returns its callback, or nil if it was already removed.
func (w *watcher) leave(name uint64) (gone func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	gone = w.watched[name]
	delete(w.watched, name)
	return gone
}

func (w *watcher) run(raw syscall.RawConn) {
	var events [64]unix.EpollEvent
	for {
		n := 0
		err := raw.Read(func(fd uintptr) bool {
			n, _ = unix.EpollWait(int(fd), events[:], 0)
			return n > 0
		})
		if err != nil { // the runtime cannot poll it, so block a thread
			n, _ = unix.EpollWait(w.fd, events[:], -1)
		}
		for i := range events[:max(n, 0)] {
			if gone := w.leave(uint64(uint32(events[i].Fd)) | uint64(uint32(events[i].Pad))<<32); gone != nil {
				gone()
			}
		}
	}
}
