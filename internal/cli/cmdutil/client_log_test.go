package cmdutil

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// failsAfterQueueing is a server that queues one acquire, and then fails every request.
type failsAfterQueueing struct{ hasQueued atomic.Bool }

func (s *failsAfterQueueing) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Method != http.MethodPost || s.hasQueued.Swap(true) {
		return nil, errors.New("the network is down")
	}

	var acquire struct{ Key string }
	err := json.NewDecoder(req.Body).Decode(&acquire)
	body := fmt.Sprintf(`{"key": %q, "waiting": true}`, acquire.Key)
	return &http.Response{StatusCode: http.StatusAccepted, Body: io.NopCloser(strings.NewReader(body))}, err
}

func TestQueuedCandidatePrintsAnOutageOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stderr strings.Builder
		flags := ServerFlags{
			Server:         "http://node.example",
			Timeout:        Duration(15 * time.Second),
			Transport:      new(failsAfterQueueing),
			Warnings:       &Console{Err: &stderr},
			defaultTimeout: true,
		}
		server, err := flags.Open()
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = server.Close() }()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		_, _ = server.Campaign(ctx, "scheduler", "")

		if got := stderr.String(); strings.Count(got, `cannot campaign for "scheduler"; still trying`) != 1 {
			t.Errorf("got this output, want one warning:\n%s", got)
		}
	})
}
