//go:build linux && compat

package compat

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// An inventory is the state that a test has created, and what the cluster reported about it then.
// Its methods fail the test on any unexpected response.
type inventory struct {
	t    *testing.T
	load *load // keeps the waiters polling
	via  *node // gets the requests
	// The node that is upgraded last gives the expected reports, so that they have no newer fields.
	reporter *node

	copies  int
	reports []report
	uses    []func()
	// shortLived checks state that the cluster keeps for only some minutes, such as spent lock keys.
	// The checks run only after the next restart.
	shortLived []func()
}

// A report is the result of a query.
type report struct {
	name  string
	query func(*node) any
	want  any
	// isCurrent means that the current release gave want.
	isCurrent bool
}

// extend creates one more copy of each of kindsOfState.
func (s *inventory) extend(via *node) {
	s.via = via
	s.copies++
	for _, kind := range slices.Sorted(maps.Keys(kindsOfState)) {
		s.uses = append(s.uses, kindsOfState[kind](s, fmt.Sprintf("%s-%d", kind, s.copies)))
	}
}

// verify checks that each node reports all state as it was created.
func (s *inventory) verify(nodes group) {
	for _, n := range nodes {
		for _, r := range s.reports {
			optional := transient
			if r.isCurrent && n.running != current {
				optional = slices.Concat(transient, addedFields)
			}
			if got := r.query(n); !includes(got, r.want, optional) {
				s.t.Errorf("%v: %s has changed:\n got %v\nwant %v", n, r.name, got, r.want)
			}
		}

		s.via = n
		for _, check := range s.shortLived {
			check()
		}
	}
	s.shortLived = nil
}

// use checks that all state still has its effect, which changes it.
func (s *inventory) use(via *node) {
	s.via = via
	for _, use := range s.uses {
		use()
	}
}

func (s *inventory) record(name string, query func(*node) any) {
	s.reports = append(s.reports, report{name, query, query(s.reporter), s.reporter.running == current})
}

// watch records the responses to GET requests.
func (s *inventory) watch(paths ...string) {
	for _, path := range paths {
		s.record(path, func(n *node) (response any) {
			n.get(s.t, path, &response)
			return response
		})
	}
}

// These fields change with time. A timestamp does because cluster time stops during an election.
var timeDependent = strings.Fields(`since started ended last_success remembered_since held_for expires_in renewed_ago
	waited gives_up_in blocked_for claimable_in next_attempt forgotten_in due_in`)

// These fields are estimates and advice, which also come and go with time.
var transient = strings.Fields("attention expected_wait")

// The previous release lacks these fields, at least in some responses, so a rollback may lose them.
var addedFields = strings.Fields("state to_settle next_attempt last_success")

// includes reports whether the JSON value got has all that want has, except for the optional fields. A
// release may add fields.
func includes(got, want any, optional []string) bool {
	switch want := want.(type) {
	case fields:
		object, ok := got.(fields)
		for name, value := range want {
			_, exists := object[name]
			changes := slices.Contains(timeDependent, name) || name == "duration" && want["outcome"] == "running"
			ok = ok && (slices.Contains(optional, name) || exists && (changes || includes(object[name], value, optional)))
		}
		return ok
	case []any:
		array, ok := got.([]any)
		return ok && slices.EqualFunc(array, want, func(got, want any) bool { return includes(got, want, optional) })
	}
	return got == want
}

// fields is a JSON object.
type fields = map[string]any

// A reply has the fields of the HTTP API's responses that the tests read.
type reply struct {
	Key, Status, Secret string
	Asked               any    // true for an ask, and an object for a renewal
	FencingToken        uint64 `json:"token"`
	Waiting             bool
	Attempt             int
	Slot                struct{ Start string }
	code                string // of an error
}

func post(path string, body fields) request {
	return request{method: http.MethodPost, path: path, body: body}
}

// expect sends r and checks the status of the response.
func (s *inventory) expect(want int, r request) (got reply) {
	s.t.Helper()
	var status int
	var body []byte
	eventually(s.t, func() (err error) {
		if status, body, err = s.via.send(r); status == http.StatusServiceUnavailable {
			return fmt.Errorf("%v: %s %s: %s", s.via, r.method, r.path, body)
		}
		return err
	})
	if status != want || status < 300 && json.Unmarshal(body, &got) != nil {
		s.t.Fatalf("%v: %s %s %v: got the status %d, want %d: %s", s.via, r.method, r.path, r.body, status, want, body)
	}

	var problem struct{ Code string }
	if status >= 300 && json.Unmarshal(body, &problem) == nil {
		got.code = problem.Code
	}
	return got
}

func (s *inventory) post(path string, body fields) reply {
	s.t.Helper()
	return s.expect(http.StatusOK, post(path, body))
}

// claim returns an acquire or a task claim with a new lock key, whose lease outlasts the test.
func claim(path string, options fields) request {
	body := fields{"key": harness.NewKey(), "owner": "ann", "metadata": "build 17"}
	if options["session"] == nil {
		body["ttl"] = leaseTTL
	}
	maps.Copy(body, options)
	return post(path, body)
}

func (s *inventory) acquire(path string, options fields) reply {
	s.t.Helper()
	return s.expect(http.StatusOK, claim(path, options))
}

func (s *inventory) expectBusy(path string, options fields) {
	s.t.Helper()
	s.expect(http.StatusConflict, claim(path, options))
}

// expectConflict sends r, and checks that it is rejected with the given error code.
func (s *inventory) expectConflict(code string, r request) {
	s.t.Helper()
	if got := s.expect(http.StatusConflict, r).code; got != code {
		s.t.Errorf("%v: %s %s: got the error code %q, want %q", s.via, r.method, r.path, got, code)
	}
}

func (s *inventory) release(path, lockKey string) {
	s.t.Helper()
	if err := s.via.call(request{method: http.MethodDelete, path: path, lockKey: lockKey}, new(any)); err != nil {
		s.t.Fatal(err)
	}
}

// claimTask claims a task and checks the status in the response.
func (s *inventory) claimTask(path string, options fields, want string) reply {
	s.t.Helper()
	got := s.acquire(path, options)
	if got.Status != want {
		s.t.Fatalf("%v: a claim on %s with %v is %s, want %s", s.via, path, options, got.Status, want)
	}
	return got
}

// enqueue adds a waiter that keeps polling. The result waits for its grant.
func (s *inventory) enqueue(path string, options fields) (await func() reply) {
	s.t.Helper()
	r := claim(path, options)
	body := r.body.(fields)
	body["wait"], body["poll"] = -1, 0.01
	queued := http.StatusAccepted
	if strings.HasPrefix(path, "/v1/tasks/") {
		queued = http.StatusOK
	}
	if got := s.expect(queued, r); !got.Waiting {
		s.t.Fatalf("%v: the request for %s with %v is not queued: %+v", s.via, path, options, got)
	}
	body["poll"] = 3
	granted := make(chan reply, 1)
	s.load.spawn(func() error {
		got, err := s.load.call(r)
		granted <- got
		return err
	})
	return func() (got reply) {
		s.t.Helper()
		select {
		case got = <-granted:
		case <-time.After(hang):
		}
		if got.FencingToken == 0 {
			s.t.Fatalf("the waiter for %s with %v got no grant: %+v", path, options, got)
		}
		return got
	}
}

// redis sends idempotent inline commands, and returns the replies with spaces for line breaks.
func (n *node) redis(t *testing.T, commands ...string) (replies string) {
	t.Helper()
	eventually(t, func() error {
		conn, err := net.Dial("tcp", n.redisAddress)
		if err != nil {
			return err
		}
		defer func() { _ = conn.Close() }()
		if _, err := fmt.Fprintf(conn, "AUTH %s\r\n%s\r\nQUIT\r\n", n.apiKey, strings.Join(commands, "\r\n")); err != nil {
			return err
		}
		all, err := io.ReadAll(conn)
		if err != nil || strings.Contains(string(all), "\n-") {
			return fmt.Errorf("%v: %q: %q, %v", n, commands, all, err)
		}
		replies = strings.TrimSuffix(strings.TrimPrefix(strings.Join(strings.Fields(string(all)), " "), "+OK "), " +OK")
		return nil
	})
	return replies
}

func (s *inventory) expectRedis(want string, commands ...string) {
	s.t.Helper()
	if got := s.via.redis(s.t, commands...); got != want {
		s.t.Fatalf("%v: %q: got %q, want %q", s.via, commands, got, want)
	}
}
