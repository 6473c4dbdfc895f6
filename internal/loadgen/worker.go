package loadgen

import (
	"context"
	"time"
)

// worker is one client with its connection. Only one goroutine uses it at a time.
type worker struct {
	run        *run
	id         int
	at         int // index of the current endpoint
	codecs     []*codec
	conn       *Conn // nil while disconnected
	used       time.Time
	out        []byte
	keys       uint64 // the number of lock keys generated
	given      [keyLength]byte
	unreleased []claim // may still be held or queued, and must be released
	backoff    time.Duration
}

// claim identifies a lease or a waiter by the numbers of its lock and lock key.
type claim struct{ name, key uint64 }

// After a failure, a worker backs off exponentially so as not to overwhelm a struggling server.
const (
	firstPause = 5 * time.Millisecond
	longPause  = 250 * time.Millisecond
)

// idle is the time after which an unused connection is replaced. Servers close idle connections
// after two minutes, or sooner while connections are scarce.
const idle = 30 * time.Second

// newKey returns the number of an unused lock key.
func (w *worker) newKey() uint64 {
	w.keys++
	return uint64(w.id)<<40 | w.keys
}

// ready connects if necessary, and returns the codec of the current endpoint.
func (w *worker) ready() (*codec, error) {
	if w.conn != nil && time.Since(w.used) > idle {
		w.closeConn()
	}

	if w.conn == nil {
		conn, err := w.run.plan.Endpoints[w.at].Dial(w.run.connScope.Load(), w.run.plan.Timeout)
		if err != nil {
			w.at = (w.at + 1) % len(w.codecs)
			return nil, err
		}
		w.conn, w.used = conn, time.Now()
	}
	return w.codecs[w.at], nil
}

func (w *worker) closeConn() {
	if w.conn != nil {
		w.conn.Close()
		w.conn = nil
	}
}

// exchange sends the request in w.out and returns the response.
func (w *worker) exchange(forever bool) (Response, error) {
	err := w.conn.Send(w.out)
	if err != nil {
		return Response{}, w.failOver(err)
	}
	return w.receive(forever)
}

func (w *worker) receive(forever bool) (Response, error) {
	resp, err := w.conn.Receive(forever)
	if err != nil {
		return resp, w.failOver(err)
	}
	w.used = time.Now()
	if resp.last {
		w.closeConn()
	}
	return resp, nil
}

// failOver closes the connection and selects the next endpoint. It returns err.
func (w *worker) failOver(err error) error {
	w.closeConn()
	w.at = (w.at + 1) % len(w.codecs)
	return err
}

// acquire acquires a lock. It returns an error code, or "" on success.
func (w *worker) acquire(claim claim, wait string) string {
	codec, err := w.ready()
	if err != nil {
		return failure(err)
	}

	w.out = codec.acquire(w.out[:0], claim.name, claim.key, wait)
	resp, err := w.exchange(wait != "")
	return w.granted(codec, claim, &resp, err)
}

// granted interprets the result of an acquire request.
func (w *worker) granted(codec *codec, claim claim, resp *Response, err error) string {
	if err != nil {
		w.releaseLater(claim)
		return failure(err)
	}

	given, code := codec.granted(resp)
	if code != "" {
		if resp.Status >= 500 {
			w.releaseLater(claim)
		}
		return code
	}
	copy(w.given[:], given)
	return ""
}

// release releases a lease or cancels a wait. It returns an error code, or "" on success.
func (w *worker) release(claim claim) string {
	codec, err := w.ready()
	if err != nil {
		w.releaseLater(claim)
		return failure(err)
	}

	w.out = codec.release(w.out[:0], claim.name, claim.key, w.given[:])
	resp, err := w.exchange(false)
	if err != nil {
		w.releaseLater(claim)
		return failure(err)
	}

	code := codec.done(&resp)
	if resp.Status >= 429 {
		w.releaseLater(claim)
	}
	return code
}

// renew renews a lease. It returns an error code, or "" on success.
func (w *worker) renew(claim claim) string {
	codec, err := w.ready()
	if err != nil {
		return failure(err)
	}

	w.out = codec.renew(w.out[:0], claim.name, claim.key)
	resp, err := w.exchange(false)
	if err != nil {
		return failure(err)
	}
	return codec.done(&resp)
}

// releaseLater remembers a claim whose outcome is unknown, to release it once the server is
// reachable. With the text API the lock key is unknown, but the server revokes a grant that it
// could not deliver.
func (w *worker) releaseLater(claim claim) {
	if w.run.plan.Interface == V1 {
		w.unreleased = append(w.unreleased, claim)
	}
}

// releasePending releases the remembered claims, and stops at the first one whose outcome is
// unknown again.
func (w *worker) releasePending() {
	for len(w.unreleased) > 0 {
		claim := w.unreleased[len(w.unreleased)-1]
		w.unreleased = w.unreleased[:len(w.unreleased)-1]
		if before := len(w.unreleased); w.release(claim) != "" && len(w.unreleased) > before {
			return // release has put it back
		}
	}
}

// failed counts a failure and backs off.
func (w *worker) failed(ctx context.Context, rec *recorder, code string) {
	rec.failed(w.id, code)
	w.backoff = min(max(2*w.backoff, firstPause), longPause)
	if sleep(ctx, w.backoff) {
		w.releasePending()
	}
}

// cleanUp makes a last attempt to release the remembered claims, and closes all connections. It
// returns the number of claims that remain.
func (r *run) cleanUp() (left int) {
	timeout := time.AfterFunc(r.plan.Timeout, r.disconnect)
	defer timeout.Stop()

	for _, w := range r.workers {
		for range r.plan.Endpoints {
			w.releasePending()
		}
		w.closeConn()
		left += len(w.unreleased)
	}
	return left
}
