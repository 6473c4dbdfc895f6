package v1_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

const (
	neverGrantedDetail  = "This server has never granted this lease"
	neverGrantedWarning = "a client renewed a lease that this new server never granted; unless the key is wrong,"
)

// leaseKind has the requests for one kind of lease. Its secret is the canary lock key, which
// servertest looks for in the log.
type leaseKind struct {
	start, renew, end leaseRequest
	code              apierr.Code // of a renewal on a new server
}

type leaseRequest struct{ method, path, body string }

const (
	leaseKey      = servertest.CanaryKey
	leaseKeyBody  = `{"key":"` + leaseKey + `"}`
	leaseKeyStart = `{"key":"` + leaseKey + `","ttl":5`
)

var leaseKinds = map[string]leaseKind{
	"lock": {
		start: leaseRequest{"POST", "/v1/locks/db", leaseKeyStart + "}"},
		renew: leaseRequest{"POST", "/v1/locks/db/renew", leaseKeyBody},
		end:   leaseRequest{"DELETE", "/v1/locks/db", ""},
		code:  apierr.CodeNotHeld,
	},
	"multi-lock": {
		start: leaseRequest{"POST", "/v1/locks", leaseKeyStart + `,"names":["a","b"]}`},
		renew: leaseRequest{"POST", "/v1/holds/renew", leaseKeyBody},
		end:   leaseRequest{"DELETE", "/v1/holds", ""},
		code:  apierr.CodeNotHeld,
	},
	"session": {
		start: leaseRequest{"POST", "/v1/sessions", `{"id":"` + leaseKey + `","ttl":5}`},
		renew: leaseRequest{"POST", "/v1/sessions/" + leaseKey + "/renew", ""},
		end:   leaseRequest{"DELETE", "/v1/sessions/" + leaseKey, ""},
		code:  apierr.CodeNoSession,
	},
	"task": {
		start: leaseRequest{"POST", "/v1/tasks/job", leaseKeyStart + "}"},
		renew: leaseRequest{"POST", "/v1/tasks/job/renew", leaseKeyBody},
		end:   leaseRequest{"POST", "/v1/tasks/job/complete", leaseKeyBody},
		code:  apierr.CodeNotClaimant,
	},
}

// send sends the request, checks whether it succeeds, and returns the body.
func (r leaseRequest) send(srv *servertest.Server, wantSuccess bool) string {
	srv.T.Helper()
	var headers []string
	if r.method == "DELETE" {
		headers = []string{"Lock-Key", leaseKey}
	}

	response := srv.Do(r.method, r.path, r.body, headers...)
	if isSuccess := response.Status == 200; isSuccess != wantSuccess {
		srv.T.Fatalf("%s %s: got %d %s", r.method, r.path, response.Status, response.Body)
	}
	return response.Body
}

// forEachLeaseKind runs a test on a new server for each kind of lease.
func forEachLeaseKind(t *testing.T, test func(t *testing.T, srv *servertest.Server, kind leaseKind)) {
	for name, kind := range leaseKinds {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, servertest.Start(t), kind) })
		})
	}
}

func wantNeverGrantedWarnings(srv *servertest.Server, want int) {
	srv.T.Helper()
	if got := strings.Count(srv.Logs.String(), neverGrantedWarning); got != want {
		srv.T.Errorf("got %d warnings, want %d:\n%s", got, want, srv.Logs)
	}
}

// wantOrdinaryFailure checks that a request fails without a word about lost data.
func wantOrdinaryFailure(srv *servertest.Server, request leaseRequest) {
	srv.T.Helper()
	if body := request.send(srv, false); strings.Contains(body, neverGrantedDetail) {
		srv.T.Errorf("%s %s: got %s", request.method, request.path, body)
	}
	wantNeverGrantedWarnings(srv, 0)
}

func TestNewServerSaysThatItNeverGrantedTheLease(t *testing.T) {
	forEachLeaseKind(t, func(t *testing.T, srv *servertest.Server, kind leaseKind) {
		time.Sleep(5 * time.Second)

		body := kind.renew.send(srv, false)

		if !strings.Contains(body, neverGrantedDetail+", and has recorded only 5s of uptime.") {
			t.Errorf("got %s", body)
		}
		if !strings.Contains(body, fmt.Sprintf(`"code":%q`, kind.code)) {
			t.Errorf("got %s, want the code %s", body, kind.code)
		}
		wantNeverGrantedWarnings(srv, 1)
	})
}

func TestUnknownLeaseIsReportedWhileAnotherClientHoldsTheName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.Acquire("db")
		srv.OK("POST", "/v1/tasks/job", "")

		for _, name := range []string{"lock", "task"} {
			if body := leaseKinds[name].renew.send(srv, false); !strings.Contains(body, neverGrantedDetail) {
				t.Errorf("%s: got %s", name, body)
			}
		}
	})
}

func TestUnknownLeasesAreLoggedOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		renew := leaseKinds["lock"].renew

		renew.send(srv, false)
		time.Sleep(59 * time.Second)
		renew.send(srv, false)
		wantNeverGrantedWarnings(srv, 1)

		time.Sleep(2 * time.Second)
		renew.send(srv, false)
		wantNeverGrantedWarnings(srv, 2)
	})
}

func TestExpiredLeaseIsNotUnknown(t *testing.T) {
	forEachLeaseKind(t, func(_ *testing.T, srv *servertest.Server, kind leaseKind) {
		kind.start.send(srv, true)
		time.Sleep(6 * time.Second)

		wantOrdinaryFailure(srv, kind.renew)
	})
}

func TestEndedLeaseIsNotUnknown(t *testing.T) {
	forEachLeaseKind(t, func(_ *testing.T, srv *servertest.Server, kind leaseKind) {
		kind.start.send(srv, true)
		kind.end.send(srv, true)

		wantOrdinaryFailure(srv, kind.renew)
	})
}

func TestClaimOfADeletedTaskIsNotUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		task := leaseKinds["task"]
		task.start.send(srv, true)
		srv.OK("DELETE", "/v1/tasks/job?token=1&now=true", "")

		wantOrdinaryFailure(srv, task.renew)
	})
}

func TestLiveLeaseWithTheWrongNameIsNotUnknown(t *testing.T) {
	forEachLeaseKind(t, func(_ *testing.T, srv *servertest.Server, kind leaseKind) {
		kind.start.send(srv, true)

		wantOrdinaryFailure(srv, leaseRequest{"POST", "/v1/locks/typo/renew", leaseKeyBody})
	})
}

func TestReleaseOfAnUnknownLeaseIsNotReported(t *testing.T) {
	forEachLeaseKind(t, func(_ *testing.T, srv *servertest.Server, kind leaseKind) {
		wantOrdinaryFailure(srv, kind.end)
	})
}

// The server has been idle, so its lock table still has the time of its start.
func TestOlderServerReportsNoUnknownLease(t *testing.T) {
	forEachLeaseKind(t, func(_ *testing.T, srv *servertest.Server, kind leaseKind) {
		time.Sleep(time.Duration(locktable.DefaultSettings().GetSpentRetention()))

		wantOrdinaryFailure(srv, kind.renew)
	})
}

// emptyFollower has applied no log entry yet.
type emptyFollower struct{ server.Backend }

func (emptyFollower) ReadStale(read func(*locktable.Table, uint64, time.Duration)) {
	read(locktable.New(locktable.DefaultSettings()), 0, 0)
}

func TestLaggingFollowerReportsNoUnknownLease(t *testing.T) {
	forEachLeaseKind(t, func(_ *testing.T, srv *servertest.Server, kind leaseKind) {
		kind.start.send(srv, true)
		kind.end.send(srv, true)
		synctest.Wait()
		srv.UseBackend(emptyFollower{srv.Backend})

		wantOrdinaryFailure(srv, kind.renew)
	})
}

// quorumReads counts the reads that need a quorum, and fails the first few.
type quorumReads struct {
	server.Backend
	failures int64
	count    atomic.Int64
}

func (b *quorumReads) Read(ctx context.Context, read func(*locktable.Table, locktable.Time)) error {
	if b.count.Add(1) <= b.failures {
		return node.ErrUnavailable
	}
	return b.Backend.Read(ctx, read)
}

func watchQuorumReads(srv *servertest.Server, failures int64) *quorumReads {
	synctest.Wait()
	reads := &quorumReads{Backend: srv.Backend, failures: failures}
	srv.UseBackend(reads)
	return reads
}

func TestRenewalOfAnEndedLeaseNeedsNoQuorumRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		lock := leaseKinds["lock"]
		lock.start.send(srv, true)
		lock.end.send(srv, true)
		reads := watchQuorumReads(srv, 0)

		lock.renew.send(srv, false)

		if got := reads.count.Load(); got != 0 {
			t.Errorf("got %d quorum reads, want none", got)
		}
	})
}

func TestFailedQuorumReadReportsNoUnknownLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.Acquire("other") // the first command reads the server limits, which must succeed
		reads := watchQuorumReads(srv, 1)

		wantOrdinaryFailure(srv, leaseKinds["lock"].renew)

		if got := reads.count.Load(); got != 1 {
			t.Errorf("got %d quorum reads, want 1", got)
		}
	})
}

// The renewal of a multi-lock starts with a read of its own. Only that read fails here.
func TestUnrelatedErrorOfARenewalReportsNoUnknownLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		watchQuorumReads(srv, 1)

		wantOrdinaryFailure(srv, leaseKinds["multi-lock"].renew)
	})
}
