package client

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"time"
)

// LockInfo is the state of a lock. It includes every change that a server had confirmed before the question.
type LockInfo struct {
	Name         string
	Held         bool
	Slots        int // how many clients can hold a semaphore at once
	Holders      []Holder
	HolderCount  int // Holders may list fewer
	Queue        []Waiter
	QueueLength  int           // Queue may list fewer
	BlockedFor   time.Duration // for how long a lock delay keeps the lock from everybody
	ExpectedWait time.Duration // for a client that joins the queue now: an estimate from earlier holds, or 0
	Asked        *Ask          // the request to the holders to make way, if there is one

	// WaitsFor is the lock that the first holder waits for itself, then the lock that the holder of that one waits for, and so on. InCircle
	// means that these clients wait for each other, so one of them has to give up.
	WaitsFor []WaitStep
	InCircle bool
}

// Waiter is a client that waits for a lock.
type Waiter struct {
	Owner, Metadata, Mode string
	Identity              string // the verified identity of the owner; empty without tokens
	Position              int    // 1 is next
	Since                 time.Time
	Waited                time.Duration
	GivesUpIn             time.Duration // 0 if the client waits without limit
	ExpectedWait          time.Duration
}

// UnmarshalJSON reads a waiter of the HTTP API.
func (w *Waiter) UnmarshalJSON(b []byte) error {
	type plain Waiter
	*w = Waiter{}
	x := struct {
		*plain
		Waited       seconds
		GivesUpIn    seconds `json:"gives_up_in"`
		ExpectedWait seconds `json:"expected_wait"`
	}{plain: (*plain)(w)}
	err := json.Unmarshal(b, &x)
	w.Waited, w.GivesUpIn, w.ExpectedWait = x.Waited.duration(), x.GivesUpIn.duration(), x.ExpectedWait.duration()
	return err
}

// UnmarshalJSON reads a lock of the HTTP API.
func (l *LockInfo) UnmarshalJSON(b []byte) error {
	type plain LockInfo
	*l = LockInfo{}
	w := struct {
		*plain
		HolderCount  int     `json:"holder_count"`
		QueueLength  int     `json:"queue_length"`
		BlockedFor   seconds `json:"blocked_for"`
		ExpectedWait seconds `json:"expected_wait"`
		Asked        *askedFor
		WaitsFor     []WaitStep `json:"waits_for"`
		InCircle     bool       `json:"waits_in_circle"`
	}{plain: (*plain)(l)}
	err := json.Unmarshal(b, &w)
	l.HolderCount, l.QueueLength, l.WaitsFor, l.InCircle = w.HolderCount, w.QueueLength, w.WaitsFor, w.InCircle
	l.BlockedFor, l.ExpectedWait = w.BlockedFor.duration(), w.ExpectedWait.duration()
	if w.Asked != nil {
		ask := w.Asked.ask()
		l.Asked = &ask
	}
	return err
}

// Get returns the state of a lock. A lock that nobody uses is free, which is no error.
func (c *Client) Get(ctx context.Context, name string) (*LockInfo, error) {
	if err := checkName(name); err != nil {
		return nil, err
	}
	var l LockInfo
	err := c.ask(ctx, &request{method: http.MethodGet, path: lockPath(name)}, "held", &l)
	if err != nil {
		return nil, wrap("look at lock "+quoteNames([]string{name}), err)
	}
	return &l, nil
}

// List returns all locks in use whose names begin with prefix, in the byte order of the names, each with at most ten holders and waiters.
// It ends after the first error. It may miss locks that come or go meanwhile.
func (c *Client) List(ctx context.Context, prefix string) iter.Seq2[*LockInfo, error] {
	return pages(ctx, c, "locks", prefix, func(p *page) []LockInfo { return p.Locks })
}

// Tasks returns all tasks whose names begin with prefix, like List. Results, errors and progress are left out.
func (c *Client) Tasks(ctx context.Context, prefix string) iter.Seq2[*TaskInfo, error] {
	return pages(ctx, c, "tasks", prefix, func(p *page) []TaskInfo { return p.Tasks })
}

type page struct {
	Locks  []LockInfo
	Tasks  []TaskInfo
	Cursor string
}

func pages[T any](ctx context.Context, c *Client, kind, prefix string, of func(*page) []T) iter.Seq2[*T, error] {
	return func(yield func(*T, error) bool) {
		for cursor := ""; ; {
			q := url.Values{"prefix": {prefix}, "limit": {"1000"}}
			if cursor != "" {
				q.Set("cursor", cursor)
			}
			var p page
			if err := c.ask(ctx, &request{method: http.MethodGet, path: "/v1/" + kind, query: q.Encode()}, kind, &p); err != nil {
				yield(nil, wrap("list", err))
				return
			}
			list := of(&p)
			for i := range list {
				if !yield(&list[i], nil) {
					return
				}
			}
			if cursor = p.Cursor; cursor == "" {
				return
			}
		}
	}
}

// States of a task.
const (
	TaskOpen    = "open" // the next attempt can begin, now or in a while
	TaskRunning = "running"
	TaskDone    = "done"
	TaskFailed  = "failed"  // no attempt is left
	TaskUnknown = "unknown" // an at-most-once task whose claimant was lost
)

// TaskInfo is the state of a task.
type TaskInfo struct {
	Name        string
	Status      string
	Attempt     int // how many attempts have begun
	MaxAttempts int // 0: no limit
	AtMostOnce  bool
	Token       uint64        // of the latest attempt
	Since       time.Time     // when the latest attempt began
	Owner       string        // who makes the latest attempt, or made it
	Metadata    string        // of the owner
	Progress    string        // the latest report of the owner
	Result      string        // of a task that is done
	Error       string        // of the last attempt that failed
	ExpiresIn   time.Duration // how long the claim lasts unless it is renewed
	Ended       time.Time
	ClaimableIn time.Duration // until the next attempt can begin
	ForgottenIn time.Duration // until the record is removed; 0: never
	Slot        Slot
	QueueLength int
}

// Slot is a slot of a schedule, by the cluster's calendar.
type Slot struct {
	Start time.Time
	End   time.Time
}

// UnmarshalJSON reads a task of the HTTP API.
func (t *TaskInfo) UnmarshalJSON(b []byte) error {
	type plain TaskInfo
	*t = TaskInfo{}
	w := struct {
		*plain
		MaxAttempts int     `json:"max_attempts"`
		AtMostOnce  bool    `json:"at_most_once"`
		ExpiresIn   seconds `json:"expires_in"`
		ClaimableIn seconds `json:"claimable_in"`
		ForgottenIn seconds `json:"forgotten_in"`
		QueueLength int     `json:"queue_length"`
	}{plain: (*plain)(t)}
	err := json.Unmarshal(b, &w)
	t.MaxAttempts, t.AtMostOnce, t.QueueLength = w.MaxAttempts, w.AtMostOnce, w.QueueLength
	t.ExpiresIn, t.ClaimableIn, t.ForgottenIn = w.ExpiresIn.duration(), w.ClaimableIn.duration(), w.ForgottenIn.duration()
	return err
}

// Task returns the state of a task. If the servers have no record of the task, the error is [ErrNoTask].
func (c *Client) Task(ctx context.Context, name string) (*TaskInfo, error) {
	if err := checkName(name); err != nil {
		return nil, err
	}
	var t TaskInfo
	if err := c.ask(ctx, &request{method: http.MethodGet, path: taskPath(name)}, "attempt", &t); err != nil {
		return nil, wrap("look at task "+quoteNames([]string{name}), err)
	}
	return &t, nil
}

// Ask asks the holders of a lock to make way within the given time, and says why. The holders learn this when they renew, and decide
// themselves what to do. If nobody holds the lock, the error is [ErrLost].
func (c *Client) Ask(ctx context.Context, name, reason string, within time.Duration) error {
	if err := checkName(name); err != nil {
		return err
	}
	body := toJSON(struct {
		Owner  string  `json:"owner"`
		Reason string  `json:"reason"`
		Within seconds `json:"within,omitempty"`
	}{c.config.owner, reason, inSeconds(within)})
	var ok json.RawMessage
	err := c.ask(ctx, &request{method: http.MethodPost, path: lockPath(name) + "/ask", body: body}, "asked", &ok)
	return wrap("ask for lock "+quoteNames([]string{name}), err)
}

// NameToken is a token to verify, and the name of its lock.
type NameToken struct {
	Name  string `json:"name"`
	Token uint64 `json:"token"`
}

// Verify reports whether token belongs to the newest hold of a lock, and that hold still lasts. The answer may be out of date when it
// arrives: it is safer if the resource remembers the highest token and refuses lower ones.
func (c *Client) Verify(ctx context.Context, name string, token uint64) (bool, error) {
	var a struct{ Valid bool }
	r := &request{method: http.MethodPost, path: "/v1/verify", body: toJSON(NameToken{name, token})}
	err := c.ask(ctx, r, "valid", &a)
	return a.Valid, wrap("verify a token of "+quoteNames([]string{name}), err)
}

// VerifyAll verifies up to 1000 tokens at one moment. The results are in the order of the tokens.
func (c *Client) VerifyAll(ctx context.Context, tokens []NameToken) ([]bool, error) {
	if len(tokens) == 0 {
		return nil, nil
	}
	var a struct{ Results []struct{ Valid bool } }
	r := &request{method: http.MethodPost, path: "/v1/verify", body: toJSON(map[string][]NameToken{"tokens": tokens})}
	if err := c.ask(ctx, r, "results", &a); err != nil {
		return nil, wrap("verify tokens", err)
	}
	if len(a.Results) != len(tokens) {
		return nil, wrap("verify tokens", both(ErrUnavailable, fmt.Errorf("%d tokens, %d results", len(tokens), len(a.Results))))
	}
	valid := make([]bool, len(tokens))
	for i := range valid {
		valid[i] = a.Results[i].Valid
	}
	return valid, nil
}
