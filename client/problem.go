package client

import (
	"encoding/json"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Problem is the answer of a server that refused a request. Branch on Code: the meaning of a code never changes, but new codes may come.
// They are listed in docs/reference/http-api.md.
type Problem struct {
	Status int    // of HTTP
	Code   string // such as "held"; empty if the answer did not come from a DoubleDutch server
	Title  string
	Detail string // one sentence about this case, for people
	Field  string // the member, parameter or header that is wrong

	// Of code "held".
	Holder       *Holder       // the first holder of the lock; nil if not known
	HolderCount  int           // how many hold it
	QueueLength  int           // how many wait
	Waited       time.Duration // how long this request stood in the queue
	BlockedFor   time.Duration // for how long a lock delay keeps the lock from everybody
	ExpectedWait time.Duration // an estimate from earlier holds, or 0
	Name         string        // which lock of a set is not free, if known

	Cycle []WaitStep // of code "deadlock": who waits for whom

	// Of code "broken": who ended the hold, and why.
	By, Reason string

	// RetryAfter is how long the server wants to be left alone; 0 if it did not say.
	RetryAfter time.Duration

	// Document is the whole refusal, in JSON; empty if it did not come from a DoubleDutch server.
	Document json.RawMessage
}

// Error is the server's sentence.
func (p *Problem) Error() string {
	text := p.Detail
	if text == "" {
		text = p.Title
	}
	if p.Code == "held" && p.Holder != nil && p.Holder.Owner != "" {
		text += " It is " + p.Holder.Owner + "."
	}
	if p.Code != "" {
		text += " (" + p.Code + ")"
	}
	return text
}

// kinds are the errors of codes. Codes of servers that could not decide are missing: what they mean depends on earlier attempts.
var kinds = map[string]error{
	"held":         ErrHeld,
	"deadlock":     ErrDeadlock,
	"not_held":     ErrLost,
	"broken":       ErrLost,
	"key_spent":    ErrLost,
	"no_session":   ErrLost,
	"not_claimant": ErrLost,
	"no_successor": ErrNoSuccessor,
	"no_task":      ErrNoTask,
}

// Is lets errors.Is compare a refusal with the errors of this package.
func (p *Problem) Is(target error) bool {
	kind, ok := kinds[p.Code]
	if !ok && p.final() {
		kind = ErrRefused
	}
	return kind != nil && target == kind
}

// What happened to a request that was answered with a problem.
const (
	notDone  = iota // it had no effect, and may be repeated
	notKnown        // it may have had one, and may be repeated
	decided         // the server has decided; a repetition is answered likewise
)

func (p *Problem) fate() int {
	switch p.Code {
	case "unavailable", "overloaded", "disk_full", "slot_passed", "body_timeout", "too_much_text",
		"cancelled": // the place is gone, or a later attempt has it
		return notDone
	case "unknown", "internal":
		return notKnown
	}
	switch {
	case strings.HasPrefix(p.Code, "too_many_"):
		return notDone
	case p.Status >= 500 && p.Status != http.StatusNotImplemented, p.Status == http.StatusTooManyRequests,
		p.Status == http.StatusRequestTimeout, p.Status == http.StatusTooEarly:
		return notKnown // a proxy, or a code that is newer than this client
	}
	return decided
}

func (p *Problem) final() bool { return p.fate() == decided }

// newProblem reads an answer with a status other than 2xx.
func newProblem(resp *http.Response, body []byte) *Problem {
	type plain Problem
	p := &Problem{}
	w := struct {
		*plain
		HolderCount  int     `json:"holder_count"`
		QueueLength  int     `json:"queue_length"`
		Waited       seconds `json:"waited"`
		BlockedFor   seconds `json:"blocked_for"`
		ExpectedWait seconds `json:"expected_wait"`
	}{plain: (*plain)(p)}
	if json.Unmarshal(body, &w) != nil || p.Code == "" {
		return &Problem{Status: resp.StatusCode, RetryAfter: retryAfter(resp.Header), Detail: describeForeign(resp, body)}
	}
	p.Status, p.RetryAfter, p.Document = resp.StatusCode, retryAfter(resp.Header), body
	p.HolderCount, p.QueueLength = w.HolderCount, w.QueueLength
	p.Waited, p.BlockedFor, p.ExpectedWait = w.Waited.duration(), w.BlockedFor.duration(), w.ExpectedWait.duration()
	return p
}

// The client asks a server again after this time, whatever Retry-After says.
const maxRetryAfter = 30 * time.Second

func retryAfter(h http.Header) time.Duration {
	n, err := strconv.ParseUint(h.Get("Retry-After"), 10, 16)
	if err != nil {
		return 0
	}
	return min(time.Duration(n)*time.Second, maxRetryAfter)
}
