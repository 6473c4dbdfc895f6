package v1_test

import (
	"context"
	"fmt"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// renewable is one element of POST /v1/renew, with its single request.
type renewable struct{ element, path, body string }

func lockOf(name string, n int) renewable  { return namedRenewable("lock", name, n) }
func claimOf(name string, n int) renewable { return namedRenewable("task", name, n) }

func namedRenewable(kind, name string, n int) renewable {
	return renewable{
		element: fmt.Sprintf(`{%q:%q,"key":%q}`, kind, name, key(n)),
		path:    "/v1/" + kind + "s/" + url.PathEscape(name) + "/renew",
		body:    fmt.Sprintf(`{"key":%q}`, key(n)),
	}
}

func sessionOf(n int) renewable {
	return renewable{element: fmt.Sprintf(`{"session":%q}`, key(n)), path: "/v1/sessions/" + key(n) + "/renew"}
}

func renewalsBody(all ...renewable) string {
	elements := make([]string, len(all))
	for i, one := range all {
		elements[i] = one.element
	}
	return `{"renewals":[` + strings.Join(elements, ",") + "]}"
}

// renewTogether sends one request, and returns its results.
func renewTogether(srv *servertest.Server, all []renewable, headers ...string) []map[string]any {
	srv.T.Helper()
	results := parts(srv.T, srv.OK("POST", "/v1/renew", renewalsBody(all...), headers...), "results")
	if len(results) != len(all) {
		srv.T.Fatalf("got %d results for %d elements", len(results), len(all))
	}
	return results
}

// codeOf returns the error code of a result, or "renewed".
func codeOf(result map[string]any) string {
	if code, isProblem := result["code"].(string); isProblem {
		return code
	}
	return "renewed"
}

// startLeasesOfEveryKind returns leases in every state, with the result that an administrator gets.
func startLeasesOfEveryKind(srv *servertest.Server, admin []string) (all []renewable, codes []string) {
	post := func(path string, n int, fields string) {
		srv.OK("POST", path, fmt.Sprintf(`{"key":%q%s}`, key(n), fields), admin...)
	}
	add := func(code string, one renewable) {
		all = append(all, one)
		codes = append(codes, code)
	}

	post("/v1/locks/held", 1, `,"ttl":20`)
	add("renewed", lockOf("held", 1))
	add("renewed", lockOf("held", 1))
	add("not_held", lockOf("another", 1))
	add("not_held", lockOf("never-granted", 99))
	add("invalid_name", lockOf(strings.Repeat("x.", 257), 1))

	post("/v1/locks", 2, `,"names":["first","second"]`)
	add("renewed", lockOf("second", 2))

	post("/v1/locks/asked", 3, "")
	srv.OK("POST", "/v1/locks/asked/ask", `{"reason":"deploy"}`, admin...)
	add("renewed", lockOf("asked", 3))

	post("/v1/locks/released", 4, "")
	srv.OK("DELETE", "/v1/locks/released", "", append([]string{"Lock-Key", key(4)}, admin...)...)
	add("not_held", lockOf("released", 4))

	post("/v1/locks/broken", 5, "")
	srv.OK("DELETE", "/v1/locks/broken/holders?reason=hangs&now=true", "", admin...)
	add("broken", lockOf("broken", 5))

	post("/v1/locks/stopping", 6, "")
	srv.Want(202, "*", "DELETE", "/v1/locks/stopping/holders?reason=hangs", "", admin...)
	add("broken", lockOf("stopping", 6))

	post("/v1/tasks/running", 7, "")
	add("renewed", claimOf("running", 7))
	add("not_claimant", claimOf("running", 1))
	add("not_claimant", claimOf("never-claimed", 99))
	add("invalid_name", claimOf(strings.Repeat("x.", 257), 7))

	post("/v1/tasks/done", 8, "")
	post("/v1/tasks/done/complete", 8, "")
	add("not_claimant", claimOf("done", 8))

	deleted := srv.OK("POST", "/v1/tasks/deleted", fmt.Sprintf(`{"key":%q}`, key(9)), admin...)
	srv.Want(202, "*", "DELETE", "/v1/tasks/deleted?token="+servertest.FencingToken(deleted), "", admin...)
	add("not_claimant", claimOf("deleted", 9))

	srv.OK("POST", "/v1/sessions", fmt.Sprintf(`{"id":%q,"ttl":40}`, key(10)), admin...)
	post("/v1/locks/in-session", 11, fmt.Sprintf(`,"session":%q`, key(10)))
	add("renewed", sessionOf(10))
	add("renewed", lockOf("in-session", 11))
	add("no_session", sessionOf(99))

	srv.OK("POST", "/v1/sessions", fmt.Sprintf(`{"id":%q}`, key(12)), admin...)
	srv.OK("DELETE", "/v1/sessions/"+key(12), "", admin...)
	add("no_session", sessionOf(12))
	return all, codes
}

func TestEachRenewalHasTheResultOfItsSingleRoute(t *testing.T) {
	for _, permissions := range [][]string{{"admin"}, {"lock:held"}, {"task:running"}, {"read:*"}} {
		t.Run(permissions[0], func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				srv := servertest.Start(t)
				srv.PutToken(servertest.NewToken("admin", "secret-of-the-admin", "admin"))
				srv.PutToken(servertest.NewToken("caller", "secret-of-the-caller", permissions...))
				caller := bearer("secret-of-the-caller")
				all, codes := startLeasesOfEveryKind(srv, bearer("secret-of-the-admin"))

				for i, got := range renewTogether(srv, all, caller...) {
					single := srv.Do("POST", all[i].path, all[i].body, caller...)
					want := single.JSON(t)
					if single.Status == 200 {
						delete(want, "name")
						delete(want, "id")
						want["status"] = 200.0
					}
					if !reflect.DeepEqual(got, want) {
						t.Errorf("%.80s:\n got %v\nwant %v", all[i].element, got, want)
					}
					if permissions[0] == "admin" && codeOf(got) != codes[i] {
						t.Errorf("%.80s: got %s, want %s", all[i].element, codeOf(got), codes[i])
					}
				}
			})
		})
	}
}

func TestOnlyPermittedRenewalsTakeEffectAndAllAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.Hold("mine", 1, `"ttl":10`)
		srv.Hold("theirs", 2, `"ttl":10`)
		srv.PutToken(servertest.NewToken("caller", "secret-of-the-caller", "lock:mine", "read:*"))
		caller := bearer("secret-of-the-caller")
		all := []renewable{lockOf("theirs", 2), lockOf("mine", 1), lockOf("mine", 1)}

		time.Sleep(6 * time.Second)
		srv.Problem(401, apierr.CodeUnauthorized, "POST", "/v1/renew", renewalsBody(all...))
		renewTogether(srv, all, caller...)
		time.Sleep(6 * time.Second)

		wantFields(t, srv.OK("GET", "/v1/locks/mine", "", caller...), "held=true")
		wantFields(t, srv.OK("GET", "/v1/locks/theirs", "", caller...), "held=false")
		for result, want := range map[string]float64{"renewed": 2, "forbidden": 1} {
			if got := srv.Metric("renewals_total", result); got != want {
				t.Errorf("counted %v elements as %s, want %v", got, result, want)
			}
		}
	})
}

func TestMalformedRenewalsFailTheRequest(t *testing.T) {
	good := lockOf("a", 1)
	after := func(element string) string {
		return renewalsBody(good, renewable{element: strings.ReplaceAll(element, "KEY", key(1))})
	}
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		for body, detail := range map[string]string{
			`{}`:              "is required",
			`{"renewals":[]}`: "at least one element",
			`{"renewals":{}}`: "must be an array",
			renewalsBody(slices.Repeat([]renewable{good}, 1001)...): "at most 1000 elements",

			after(`"a"`):                                   "element 2",
			after(`{}`):                                    "element 2",
			after(`{"lock":"a"}`):                          "element 2",
			after(`{"key":"KEY"}`):                         "element 2",
			after(`{"lock":"","key":"KEY"}`):               "element 2",
			after(`{"lock":"a","key":"short"}`):            "element 2",
			after(`{"lock":"a","task":"a","key":"KEY"}`):   "element 2",
			after(`{"session":"KEY","key":"KEY"}`):         "element 2",
			after(`{"session":"KEY","lock":"a"}`):          "element 2",
			after(`{"lock":"a","key":"KEY","ttl":5}`):      "element 2",
			after(`{"task":"a","key":"KEY","start":true}`): "element 2",
		} {
			wantDetail(t, srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/renew", body), detail)
		}

		srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/renew", renewalsBody(good), "Idempotency-Key", "1")
		srv.Want(413, "*", "POST", "/v1/renew", renewalsBody(good)+strings.Repeat(" ", 64<<10))
		srv.Want(415, "*", "POST", "/v1/renew", renewalsBody(good), "Content-Type", "text/plain")
	})
}

func TestProblemsLoseTheirDetailsInALargeResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		reason := strings.Repeat("r.", 100)
		srv.Hold("a", 1, "")
		srv.Hold("b", 2, "")
		srv.OK("DELETE", "/v1/locks/a/holders?now=true&reason="+reason, "")

		results := renewTogether(srv, append(slices.Repeat([]renewable{lockOf("a", 1)}, 999), lockOf("b", 2)))

		wantFields(t, results[0], "code=broken reason="+reason)
		wantFields(t, results[998], "code=broken status=409")
		wantDetail(t, results[998], "no room for details")
		wantFields(t, results[999], "status=200 ttl=30")
	})
}

func TestOneReadExplainsAllFailedRenewals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		all := []renewable{lockOf("never-granted", 999)}
		for n := range 200 {
			name := fmt.Sprint("lock-", n)
			srv.Hold(name, n, "")
			srv.OK("DELETE", "/v1/locks/"+name+"/holders?now=true&reason="+name, "")
			all = append(all, lockOf(name, n))
		}
		backend := &meteredBackend{Backend: srv.Backend}
		srv.UseBackend(backend)
		srv.OK("POST", "/v1/locks/first", "") // a new backend reads its settings once
		entriesBefore, readsBefore := backend.totals()

		results := renewTogether(srv, all)

		if entries, reads := backend.totals(); entries != entriesBefore+1 || reads != readsBefore+1 {
			t.Errorf("got %d log entries and %d reads, want one of each", entries-entriesBefore, reads-readsBefore)
		}
		wantDetail(t, results[0], neverGrantedDetail)
		wantFields(t, results[200], "code=broken reason=lock-199")
		wantNeverGrantedWarnings(srv, 1)
	})
}

// secondRejectingBackend has no room in its queue for the second command of a batch.
type secondRejectingBackend struct{ server.Backend }

func (b secondRejectingBackend) ProposeAll(ctx context.Context, batch []node.Proposal) {
	batch[1].Err = node.ErrOverloaded
	b.Backend.ProposeAll(ctx, batch)
}

// readlessBackend fails every linearizable read, like a node whose leader has just been lost.
type readlessBackend struct{ server.Backend }

func (readlessBackend) Read(context.Context, func(*locktable.Table, locktable.Time)) error {
	return node.ErrUnavailable
}

// Without "stopping", run kills its command at once instead of letting it stop.
func TestForceReleaseIsExplainedEvenIfTheReadFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.Hold("stopping", 1, "")
		srv.Hold("ended", 2, "")
		srv.Want(202, "*", "DELETE", "/v1/locks/stopping/holders?reason=hung", "")
		srv.OK("DELETE", "/v1/locks/ended/holders?reason=gone&now=true", "")
		srv.UseBackend(readlessBackend{srv.Backend})
		all := []renewable{lockOf("stopping", 1), lockOf("ended", 2)}

		results := renewTogether(srv, all)

		wantFields(t, results[0], "code=broken reason=hung stopping=true")
		wantFields(t, results[1], "code=broken reason=gone stopping=<nil>")
		wantFields(t, srv.Problem(409, apierr.CodeBroken, "POST", all[0].path, all[0].body), "stopping=true")
	})
}

func TestErrorOfTheNodeIsNoResultOfARenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.Hold("a", 1, "")
		srv.Hold("b", 2, "")
		srv.Hold("c", 3, "")
		srv.UseBackend(secondRejectingBackend{srv.Backend})

		srv.Problem(servertest.StatusOf(apierr.CodeOverloaded), apierr.CodeOverloaded,
			"POST", "/v1/renew", renewalsBody(lockOf("a", 1), lockOf("b", 2), lockOf("c", 3)))
	})
}
