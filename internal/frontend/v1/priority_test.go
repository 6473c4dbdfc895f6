package v1_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// pollOnce sends one short long poll with key(n), and returns the queue position that it leaves
// behind.
func pollOnce(srv *servertest.Server, path string, n int, fields string, headers ...string) map[string]any {
	srv.T.Helper()
	body := `{"wait":60,"poll":0.001,"key":"` + key(n) + `",` + fields + `}`
	return srv.Want(202, "*", "POST", path, body, headers...).JSON(srv.T)
}

// wantFields checks some fields of an object. want is a list of NAME=VALUE, separated by spaces.
func wantFields(t *testing.T, object map[string]any, want string) {
	t.Helper()
	for field := range strings.FieldsSeq(want) {
		name, value, _ := strings.Cut(field, "=")
		if got := fmt.Sprint(object[name]); got != value {
			t.Errorf("got %s=%s, want %s, in %v", name, got, value, object)
		}
	}
}

func TestHeadStartOrdersTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.Hold("a", 1, `"ttl":600`)
		routine := enqueue(srv, "a", 2, `"owner":"routine"`)
		hotfix := enqueue(srv, "a", 3, `"owner":"hotfix","head_start":7200`)
		urgent := enqueue(srv, "a", 4, `"owner":"urgent","head_start":3600`)

		lock := srv.OK("GET", "/v1/locks/a", "", "Lock-Key", key(4))
		queue := parts(t, lock, "queue")
		wantFields(t, queue[0], "owner=hotfix head_start=7200")
		wantFields(t, queue[1], "owner=urgent head_start=3600")
		wantFields(t, queue[2], "owner=routine head_start=<nil>")
		wantFields(t, part(t, lock, "place"), "position=2 head_start=3600")
		wantFields(t, parts(t, srv.OK("GET", "/v1/holds", "", "Lock-Key", key(3)), "locks")[0], "position=1 head_start=7200")

		holder := key(1)
		for _, next := range []<-chan *servertest.Response{hotfix, urgent, routine} {
			srv.OK("DELETE", "/v1/locks/a", "", "Lock-Key", holder)
			holder, _ = (<-next).JSON(t)["key"].(string)
		}
	})
}

func TestHeadStartInLongPollsAndEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.Hold("a", 1, `"ttl":600`)
		enqueue(srv, "a", 2, `"owner":"routine"`)
		stream := openStreamAs(srv, "/v1/events")
		wantFields(t, pollOnce(srv, "/v1/locks/a", 3, `"head_start":3600`), "position=1 head_start=3600")
		wantFields(t, wantEvent(srv, stream, "queued", "a").data, "head_start=3600")
		wantFields(t, pollOnce(srv, "/v1/locks", 4, `"names":["a","b"],"head_start":7200`), "position=1 head_start=7200")
		// A retry cannot improve its position.
		wantFields(t, pollOnce(srv, "/v1/locks/a", 3, `"head_start":9000`), "position=2 head_start=3600")
	})
}

func TestHeadStartLetsAReaderPassAWaitingWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.Hold("a", 1, `"mode":"shared","ttl":600`)
		enqueue(srv, "a", 2, `"owner":"writer"`)
		srv.Problem(409, apierr.CodeHeld, "POST", "/v1/locks/a", `{"mode":"shared"}`)
		srv.OK("POST", "/v1/locks/a?mode=shared&head_start=3600", "")
	})
}

func TestInvalidHeadStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/locks/a", `{"head_start":-1}`)
		srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/locks/a", `{"head_start":"1h"}`)
		srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/tasks/a", `{"head_start":1}`)
		wantDetail(t, srv.Problem(400, apierr.CodeInvalidRequest, "POST", "/v1/locks/a", `{"head_start":316224001}`), " 316224000 seconds")
		wantDetail(t, srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/locks/a", `{"head_start":1e10}`), " 316224000 seconds")
		srv.OK("POST", "/v1/locks/a", `{"head_start":316224000}`)
	})
}
