package client

import (
	"encoding/json"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// The retries go through a list one at a time. A release from that list would free the lock under the
// application, which has meanwhile acquired it with the same lock key.
func TestReleaseIsNotRetriedOnceItsKeyIsInUseAgain(t *testing.T) {
	var pending unreleased
	release := pending.add("key", 0)
	pending.finish(release, result{err: errTimeout}, 0)

	pending.stopReleasing(t.Context(), "key")

	if pending.startRetry(release) {
		t.Error("the release is retried")
	}
}

func TestConfirmedReleaseDoesNotSettleALaterOneOfItsKey(t *testing.T) {
	var pending unreleased
	earlier, later := pending.add("key", 0), pending.add("key", 0)
	pending.finish(later, result{err: errTimeout}, 0)

	pending.finish(earlier, result{response: &response{}}, 0)

	if !pending.startRetry(later) {
		t.Error("the later release is not retried")
	}
}

func TestRejectedReleaseIsRetriedUnlessTheKeyHoldsNothing(t *testing.T) {
	for code, want := range map[string]bool{"not_held": false, "forbidden": true} {
		var pending unreleased
		release := pending.add("key", 0)

		pending.finish(release, result{problem: &Problem{Code: code}}, 0)

		if got := pending.startRetry(release); got != want {
			t.Errorf("after %s, the release is retried: %t, want %t", code, got, want)
		}
	}
}

// A session with the application's ID may have existed before, with locks that are in use.
func TestFailedOpenEndsOnlyASessionWithANewID(t *testing.T) {
	for id, wantsEnd := range map[string]bool{"": true, NewKey(): false} {
		inBubble(t, func(t *testing.T, b *fixture) {
			var isEnded atomic.Bool
			b.net.set(func(_ string, req *http.Request) fault {
				if req.Method == http.MethodDelete {
					isEnded.Store(true)
				}
				return fault{lost: true}
			})
			var options []SessionOption
			if id != "" {
				options = append(options, Key(id))
			}

			_, err := b.client().Open(t.Context(), options...)
			time.Sleep(time.Minute)

			wantErr(t, err, ErrUnknown)
			if isEnded.Load() != wantsEnd {
				t.Errorf("with the ID %q, the session was ended: %t, want %t", id, isEnded.Load(), wantsEnd)
			}
		})
	}
}

func TestEndOfASessionReturnsAfterClose(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		session, _ := b.lockInSession(time.Minute)
		if err := session.client.Close(); err != nil {
			t.Fatal(err)
		}

		wantErr(t, session.End(t.Context()), ErrClosed)
	})
}

// keyIn returns the lock key in the body of req.
func keyIn(t *testing.T, req *http.Request) string {
	var body keyBody
	content, _ := req.GetBody()
	if err := json.NewDecoder(content).Decode(&body); err != nil {
		t.Error(err)
	}
	return body.Key
}

// queuePositionFor returns the response to an acquire that has to wait.
func queuePositionFor(t *testing.T, acquire *http.Request) *fakeResponse {
	return &fakeResponse{http.StatusAccepted, map[string]any{"waiting": true, "key": keyIn(t, acquire)}}
}

// hasSequenceNumber cannot use Header.Get, because the name is not in its canonical form.
func hasSequenceNumber(req *http.Request) bool {
	for name := range req.Header {
		if strings.EqualFold(name, "Idempotency-Key") {
			return true
		}
	}
	return false
}

// A lock key that is left behind in a session keeps its lock for as long as the session lasts.
func TestFailedAcquireReleasesWhatItsKeyMayHave(t *testing.T) {
	queued := &fakeResponse{status: http.StatusAccepted}
	problem := func(status int, code string) *fakeResponse { return new(problemResponse(status, code)) }

	for name, test := range map[string]struct {
		responses    []*fakeResponse // the last one repeats
		wantsRelease bool
	}{
		"the wait has ended":          {[]*fakeResponse{queued, problem(409, "held")}, false},
		"a force-released grant":      {[]*fakeResponse{queued, problem(409, "broken")}, true},
		"a revoked permission":        {[]*fakeResponse{queued, problem(403, "forbidden")}, true},
		"a misrouted poll":            {[]*fakeResponse{queued, problem(404, "not_found")}, true},
		"a proxy's 409":               {[]*fakeResponse{queued, {409, "conflict"}}, true},
		"a session that has ended":    {[]*fakeResponse{queued, problem(404, "no_session")}, false},
		"a number that is too old":    {[]*fakeResponse{problem(409, "request_too_old"), problem(403, "forbidden")}, true},
		"a number that is taken":      {[]*fakeResponse{problem(409, "request_mismatch"), problem(403, "forbidden")}, true},
		"a proxy's 502":               {[]*fakeResponse{{502, "bad gateway"}}, true},
		"a proxy's 429":               {[]*fakeResponse{{429, "slow down"}}, true},
		"a proxy's 408":               {[]*fakeResponse{{408, "timeout"}}, true},
		"a proxy's 425":               {[]*fakeResponse{{425, "too early"}}, true},
		"a rejection with no history": {[]*fakeResponse{problem(403, "forbidden")}, false},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *fixture) {
				b.mayExpire = true // the fake server knows no sessions
				session, _ := b.lockInSession(time.Hour)
				var acquires atomic.Int32
				var isReleased atomic.Bool
				b.net.set(func(_ string, req *http.Request) fault {
					switch {
					case isAboutSession(req):
						return fault{response: sessionResponse(time.Hour)}
					case req.URL.Path != lockPath("y") && req.Method != http.MethodDelete:
						return fault{}
					case req.Method == http.MethodDelete:
						isReleased.Store(true)
						return fault{response: &fakeResponse{200, map[string]any{"released": true}}}
					}

					if !hasSequenceNumber(req) {
						t.Error("the acquire has no sequence number")
					}
					response := test.responses[min(int(acquires.Add(1)), len(test.responses))-1]
					if response == queued {
						response = queuePositionFor(t, req)
					}
					return fault{response: response}
				})

				_, err := session.Lock(t.Context(), "y", Wait(5*time.Second))
				time.Sleep(time.Second)

				if err == nil || isReleased.Load() != test.wantsRelease {
					t.Errorf("got the error %v and a release: %t, want %t", err, isReleased.Load(), test.wantsRelease)
				}
			})
		})
	}
}
