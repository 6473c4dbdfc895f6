//go:build linux && torture

package torture

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"time"
)

const patienceStep = 50 * time.Millisecond

var errNoAnswer = errors.New("the client's patience has ended")

// withPatience returns a context that ends after d, with errNoAnswer. The time in which this process waits for a processor does not count: on
// a machine that is too busy, requests and answers lie here for seconds, and no node is to blame for that.
func withPatience(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	counting := time.AfterFunc(patienceStep, func() { // most answers come sooner
		for left := d - patienceStep; left > 0 && ctx.Err() == nil; left -= patienceStep {
			pause(ctx, patienceStep)
			runtime.Gosched() // wait for a processor, as the reader of an answer must
		}
		cancel(errNoAnswer)
	})
	return ctx, func() {
		counting.Stop()
		cancel(nil)
	}
}

// The end of the patience must look as the judge expects it, or no silence would ever count.
func TestSilentNodeIsConvicted(t *testing.T) {
	t.Parallel()
	silent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	defer silent.Close()
	h := newHistory()
	c := newClients(&doors{urls: map[string]string{"n1": silent.URL}}, h)
	c.http = silent.Client() // which has no bound for a dial
	o := c.do(t.Context(), &op{Node: "n1", Kind: read, Lock: "db"})
	if wrong := judge(h); len(wrong) != 1 || !strings.HasPrefix(wrong[0], "L1") {
		t.Errorf("the judges say %q of %v", wrong, o)
	}
}
