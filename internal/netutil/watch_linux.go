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
	watched map[uint64]callbacks
}

// callbacks are the functions of one watch. input is nil if it is not wanted, or has been called.
type callbacks struct{ gone, input func() }

// hangups is shared by the whole process and never stops.
var hangups watcher

// Watch calls gone once, when the peer closes or half-closes the connection, or if it already has.
// It returns an ID that must be passed to [Forget]. A connection can have one watch at a time. If
// the connection cannot be watched, gone is called immediately, because a disconnect could never be
// detected.
func Watch(raw syscall.RawConn, gone func()) uint64 { return WatchInput(raw, gone, nil) }

// WatchInput is like [Watch], and also calls input once, when the socket has data to read. input
// may be nil. Neither function may block.
func WatchInput(raw syscall.RawConn, gone, input func()) uint64 {
	if emulated, ok := raw.(EmulatedSocket); ok {
		emulated.Watch(gone, input)
		return 1
	}

	hangups.start.Do(hangups.open)
	id := hangups.enter(callbacks{gone, input})

	events := uint32(unix.EPOLLRDHUP | unix.EPOLLONESHOT)
	if input != nil { // edge-triggered, because the watch continues and the data may stay unread
		events = unix.EPOLLRDHUP | unix.EPOLLIN | unix.EPOLLET
	}
	if raw == nil || hangups.fd < 0 || control(raw, func(fd int) error {
		// Fd and Pad carry the two halves of the watch's ID, which run puts together again.
		event := unix.EpollEvent{Events: events, Fd: int32(id), Pad: int32(id >> 32)}
		return unix.EpollCtl(hangups.fd, unix.EPOLL_CTL_ADD, fd, &event)
	}) != nil {
		gone()
	}
	return id
}

// Forget cancels a watch. A call of its callback may still be in progress.
func Forget(raw syscall.RawConn, id uint64) {
	if emulated, ok := raw.(EmulatedSocket); ok {
		emulated.Watch(nil, nil)
		return
	}

	hangups.leave(id)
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
	w.watched = make(map[uint64]callbacks)
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	w.fd = fd
	if err != nil {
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

func (w *watcher) enter(watch callbacks) uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.newest++
	w.watched[w.newest] = watch
	return w.newest
}

// leave removes a watch and returns its callback, or nil if it was already removed.
func (w *watcher) leave(id uint64) (gone func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	gone = w.watched[id].gone
	delete(w.watched, id)
	return gone
}

// takeInput returns the input callback of a watch the first time, and nil after that.
func (w *watcher) takeInput(id uint64) (input func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	watch, ok := w.watched[id]
	if ok {
		w.watched[id] = callbacks{gone: watch.gone}
	}
	return watch.input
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

		for _, event := range events[:max(n, 0)] {
			take := w.leave
			if event.Events == unix.EPOLLIN { // and no hangup or error
				take = w.takeInput
			}
			if callback := take(uint64(uint32(event.Fd)) | uint64(uint32(event.Pad))<<32); callback != nil {
				callback()
			}
		}
	}
}
