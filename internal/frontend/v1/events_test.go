package v1

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
)

type uncounted struct{}

func (uncounted) Opened() {}
func (uncounted) Closed() {}
func (uncounted) Cut()    {}

func TestStreamsAreBounded(t *testing.T) {
	s := New(Config{Streams: uncounted{}})
	for range maxEventStreams {
		if err := s.openStream(); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.openStream(); err == nil || apierr.From(err).Code != httpserver.CodeTooManyStreams {
		t.Errorf("one more: %v", err)
	}
	s.closeStream()
	if err := s.openStream(); err != nil {
		t.Errorf("after another one has ended: %v", err)
	}
}

// deadlines records the write deadlines that a handler sets.
type deadlines struct {
	*httptest.ResponseRecorder
	set []time.Time
}

func (d *deadlines) SetWriteDeadline(t time.Time) error {
	d.set = append(d.set, t)
	return nil
}

// Each write has a deadline, but an idle stream has none.
func TestQuietStreamHasNoDeadline(t *testing.T) {
	w := &deadlines{ResponseRecorder: httptest.NewRecorder()}
	c := httpserver.NewCall(w, httptest.NewRequest(http.MethodGet, "/v1/events", http.NoBody))
	c.Buf = append(c.Buf[:0], ":\n\n"...)
	if !New(Config{}).writeEvents(c) || len(w.set) != 2 || w.set[0].IsZero() || !w.set[1].IsZero() {
		t.Errorf("deadlines %v", w.set)
	}
}
