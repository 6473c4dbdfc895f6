package v1_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// meteredBackend counts the two things that cost a round trip to a quorum.
type meteredBackend struct {
	server.Backend
	reads atomic.Uint64
}

func (b *meteredBackend) Read(ctx context.Context, f func(*locktable.Table, locktable.Time)) error {
	b.reads.Add(1)
	return b.Backend.Read(ctx, f)
}

func (b *meteredBackend) totals() (entries, reads uint64) {
	synctest.Wait()
	b.ReadStale(func(_ *locktable.Table, index uint64, _ time.Duration) { entries = index })
	return entries, b.reads.Load()
}

// Each request follows two idle seconds, so that no cache hides a read. The conformance suite pins
// which routes the clients use.
func TestLogEntriesAndQuorumReadsOfEachRoute(t *testing.T) {
	type step struct {
		request, body  string
		entries, reads uint64
	}
	fill := strings.NewReplacer("KEY", servertest.Key(1), "SESSION", servertest.Key(2)).Replace
	for name, steps := range map[string][]step{
		"lock": {
			{"POST /v1/locks/a", `{"key":"KEY","wait":-1,"poll":20}`, 1, 0},
			{"POST /v1/locks/a/renew", `{"key":"KEY"}`, 1, 0},
			{"POST /v1/renew", `{"renewals":[{"lock":"a","key":"KEY"},{"lock":"a","key":"KEY"}]}`, 1, 0},
			{"DELETE /v1/locks/a", "", 1, 0},
		},
		"TTL of a minute": {{"POST /v1/locks/a", `{"key":"KEY","ttl":60}`, 1, 0}},
		"longer TTL":      {{"POST /v1/locks/a", `{"key":"KEY","ttl":61}`, 2, 0}},
		"multi-lock": {
			{"POST /v1/locks", `{"key":"KEY","names":["a","b"]}`, 1, 0},
			{"POST /v1/holds/renew", `{"key":"KEY"}`, 1, 1},
			{"DELETE /v1/holds", "", 1, 1},
		},
		"pool": {
			{"POST /v1/locks", `{"key":"KEY","any":["a","b"]}`, 1, 0},
			{"DELETE /v1/holds", "", 1, 1},
		},
		"session": {
			{"POST /v1/sessions", `{"id":"SESSION"}`, 1, 0},
			{"POST /v1/locks/a", `{"key":"KEY","session":"SESSION"}`, 1, 0},
			{"POST /v1/sessions/SESSION/renew", `{}`, 1, 0},
			{"GET /v1/sessions/SESSION", "", 0, 1}, // the clients look for broken leases after a renewal
			{"DELETE /v1/locks/a", "", 1, 0},
			{"DELETE /v1/sessions/SESSION", "", 1, 0},
		},
		"task": {
			{"POST /v1/tasks/t", `{"key":"KEY"}`, 2, 0},
			{"POST /v1/tasks/t/renew", `{"key":"KEY"}`, 1, 0},
			{"POST /v1/tasks/t/complete", `{"key":"KEY"}`, 1, 0},
			{"GET /v1/tasks/t", "", 0, 1},
		},
		"scheduled task": {{"POST /v1/tasks/t", `{"key":"KEY","every":3600}`, 2, 1}},
		"text API":       {{"GET /getLock/a", "", 1, 0}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				srv := servertest.Start(t)
				b := &meteredBackend{Backend: srv.Backend}
				srv.UseBackend(b)
				srv.OK("POST", "/v1/locks/first", `{"ttl":3600}`) // a new server reads its settings once
				for _, s := range steps {
					method, path, _ := strings.Cut(fill(s.request), " ")
					var headers []string
					if method == "DELETE" {
						headers = []string{"Lock-Key", fill("KEY")}
					}
					time.Sleep(2 * time.Second)
					entriesBefore, readsBefore := b.totals()
					srv.Want(200, "*", method, path, fill(s.body), headers...)
					entries, reads := b.totals()
					if entries, reads = entries-entriesBefore, reads-readsBefore; entries != s.entries || reads != s.reads {
						t.Errorf("%s: got %d log entries and %d reads, want %d and %d", s.request, entries, reads, s.entries, s.reads)
					}
				}
			})
		})
	}
}
