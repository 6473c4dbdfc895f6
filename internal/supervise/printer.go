//go:build linux || darwin || windows

package supervise

import "time"

// printer passes messages to a function that may block, as a write to a stopped terminal does.
// Callers never wait; messages that do not fit in the buffer are dropped.
type printer struct {
	lines chan line
	done  chan struct{}
}

// line is either a message or a flush request.
type line struct {
	text    string
	printed chan struct{}
}

// flushTimeout bounds the wait for pending messages.
const flushTimeout = time.Second

func newPrinter(print func(string)) *printer {
	p := &printer{make(chan line, 16), make(chan struct{})}
	go func() {
		defer close(p.done)
		for next := range p.lines {
			if next.printed != nil {
				close(next.printed)
				continue
			}
			WithoutSIGTTOU(func() { print(next.text) })
		}
	}()
	return p
}

func (p *printer) println(text string) {
	select {
	case p.lines <- line{text: text}:
	default:
	}
}

// flush waits until earlier messages have been printed, for at most flushTimeout.
func (p *printer) flush() {
	printed := make(chan struct{})
	select {
	case p.lines <- line{printed: printed}:
	default:
		return
	}

	select {
	case <-printed:
	case <-time.After(flushTimeout):
	}
}

// close flushes and stops the printer. It must not be used afterwards.
func (p *printer) close() {
	close(p.lines)
	select {
	case <-p.done:
	case <-time.After(flushTimeout):
	}
}
