package server_test

import (
	"net"
	"regexp"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// openEventStream opens a stream that lasts until its connection is closed.
func openEventStream(srv *servertest.Server, secret string) net.Conn {
	conn := srv.Dial()
	servertest.Send(srv.T, conn, "GET /v1/events HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer "+secret+"\r\n\r\n")
	synctest.Wait()
	return conn
}

func TestEventStreamsAreCountedByToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, servertest.WithAPIKey)
		srv.PutToken(servertest.NewToken("web", "secret-of-web", "read:*"))
		srv.PutToken(servertest.NewToken("batch", "secret-of-batch", "read:*"))

		openEventStream(srv, "secret-of-web")
		openEventStream(srv, "secret-of-web")
		openEventStream(srv, servertest.CanaryAPIKey)
		_ = openEventStream(srv, "secret-of-batch").Close()
		synctest.Wait()

		metrics := srv.Get("/metrics", servertest.Bearer(servertest.CanaryAPIKey)...)
		got := regexp.MustCompile(`(?m)^\w+_event_streams\b.*`).FindAllString(metrics.Body, -1)
		want := []string{"doubledutch_event_streams 3", `doubledutch_token_event_streams{token="web"} 2`}
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
