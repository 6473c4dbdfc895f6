package v1_test

import (
	"bufio"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// wantText checks the next bytes of a stream, and how long they take to arrive.
func wantText(t *testing.T, stream *bufio.Reader, want string, after time.Duration) {
	t.Helper()
	start := time.Now()
	got := make([]byte, len(want))
	if _, err := io.ReadFull(stream, got); err != nil {
		t.Fatalf("got %q, %v, want %q", got, err, want)
	}
	if took := time.Since(start); string(got) != want || took != after {
		t.Fatalf("got %q after %v, want %q after %v", got, took, want, after)
	}
}

// backendWithOutage has an outage between two instants.
type backendWithOutage struct {
	server.Backend
	start, end time.Time
}

func (b backendWithOutage) OutageStart() time.Time {
	if time.Now().After(b.end) {
		return time.Time{}
	}
	return b.start
}

func TestStreamReportsAndOutlastsAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.UseBackend(backendWithOutage{srv.Backend, time.Now(), time.Now().Add(42 * time.Second)})
		stream := openStream(srv, "/v1/locks/a/events")
		wantText(t, stream, "\n", 0)

		for range 8 {
			wantText(t, stream, ": unready\n\n", 5*time.Second)
		}

		wantText(t, stream, ":\n\n", 15*time.Second)
		srv.OK("POST", "/v1/locks/a", "")
		wantEvent(srv, stream, "granted", "a")
	})
}

func TestStreamResumesBeforeItsFirstEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.OK("POST", "/v1/locks/before", `{"ttl":60}`)
		stream, id := openStreamWithID(srv, "/v1/events")
		wantText(t, stream, "\n:\n\n", 15*time.Second) // the ID has no kind and no data

		srv.OK("POST", "/v1/locks/after", "")
		wantEvent(srv, openStream(srv, "/v1/events", id), "granted", "after")
	})
}

func TestStreamOfOneNameEndsWithoutPermission(t *testing.T) {
	for path, kind := range map[string]string{"/v1/locks/a": "granted", "/v1/tasks/a": "task_claimed"} {
		synctest.Test(t, func(t *testing.T) {
			srv := servertest.Start(t, servertest.WithAPIKey)
			app := servertest.Bearer("secret")
			srv.PutToken(servertest.NewToken("app", "secret", "read:a", "read:idle"))
			busy, id := openStreamWithID(srv, path+"/events", app...)
			idle := openStreamAs(srv, "/v1/locks/idle/events", app...)

			srv.PutToken(servertest.NewToken("app", "secret", "read:other"))
			srv.OK("POST", path, "", servertest.Bearer(servertest.CanaryAPIKey)...)
			wantEnd(t, busy, time.Second)
			wantEnd(t, idle, 15*time.Second)
			srv.Problem(403, apierr.CodeForbidden, "GET", path+"/events", "", app...)

			srv.PutToken(servertest.NewToken("app", "secret", "read:a"))
			resumed := openStreamAs(srv, path+"/events", append(app, "Last-Event-ID", id)...)
			wantEvent(srv, resumed, kind, "a")
		})
	}
}

// wantEnd checks that a new stream ends in time, without an event.
func wantEnd(t *testing.T, stream *bufio.Reader, within time.Duration) {
	t.Helper()
	start := time.Now()
	if rest, err := io.ReadAll(stream); err != nil || string(rest) != "\n" {
		t.Fatalf("the stream ended with %q, %v", rest, err)
	}
	if took := time.Since(start); took > within {
		t.Errorf("the stream ended after %v, want at most %v", took, within)
	}
}

// A "missed" event would make the client read the state, which it may not do yet.
func TestStreamOutlastsBriefLossOfPermission(t *testing.T) {
	for _, path := range []string{"/v1/locks/a/events", "/v1/events?prefix=a"} {
		synctest.Test(t, func(t *testing.T) {
			srv := servertest.Start(t, servertest.WithAPIKey)
			srv.PutToken(servertest.NewToken("app", "secret", "lock:a"))
			stream := openStreamAs(srv, path, servertest.Bearer("secret")...)

			srv.PutToken(servertest.NewToken("app", "secret", "read:other"))
			time.Sleep(5 * time.Second)
			srv.PutToken(servertest.NewToken("app", "secret", "lock:a"))

			srv.OK("POST", "/v1/locks/a", "", servertest.Bearer("secret")...)
			wantEvent(srv, stream, "granted", "a")
		})
	}
}
