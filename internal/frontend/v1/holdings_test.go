package v1_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// describeHoldings describes rows as in "task:import db queue@2", where 2 is a waiter's position.
func describeHoldings(rows []map[string]any) string {
	var words []string
	for _, row := range rows {
		word := fmt.Sprint(row["name"])
		if row["task"] == true {
			word = "task:" + word
		}
		if waiter, isWait := row["waiter"].(map[string]any); isWait {
			word += fmt.Sprint("@", waiter["position"])
		}
		words = append(words, word)
	}
	return strings.Join(words, " ")
}

// wantHoldings checks all pages of a query. In want, " | " separates them.
func wantHoldings(t *testing.T, srv *servertest.Server, query, want string, headers ...string) {
	t.Helper()
	var pages []string
	for cursor := ""; len(pages) < 20; {
		page := srv.OK("GET", "/v1/holdings?"+query+cursor, "", headers...)
		pages = append(pages, describeHoldings(parts(t, page, "holdings")))
		if page["cursor"] == nil {
			break
		}
		cursor = fmt.Sprint("&cursor=", page["cursor"])
	}
	if got := strings.Join(pages, " | "); got != want {
		t.Errorf("%s: got %q, want %q", query, got, want)
	}
}

// queueUp adds a waiter that stays in the queue without a request.
func queueUp(srv *servertest.Server, path, fields string, headers ...string) {
	srv.T.Helper()
	go func() { _, _ = srv.Request(srv.T.Context(), "POST", path, `{"wait":3600,`+fields+`}`, headers...) }()
	synctest.Wait()
}

// holdShared gives an owner n shared leases on a lock. first is the number of the first lock key.
func holdShared(srv *servertest.Server, name, owner string, first, n int) {
	srv.T.Helper()
	for i := range n {
		cmd := &command.Acquire{Name: name, Key: key(first + i), Mode: locktable.Shared, Ttl: int64(time.Hour), Owner: owner}
		if out, err := srv.Backend.Backend.Propose(srv.T.Context(), command.FromAcquire(cmd)); err != nil || out.Code != locktable.Granted {
			srv.T.Fatal(out, err)
		}
	}
}

func TestHoldingsListExactlyOneOwnerInFullPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		for _, owner := range []string{"web-1", "web-10", "WEB-1", "web-1"} {
			srv.OK("POST", "/v1/locks/pool", `{"slots":4,"owner":"`+owner+`"}`)
		}
		srv.OK("POST", "/v1/locks/a%20B", `{"owner":"web-1"}`)
		srv.OK("POST", "/v1/tasks/zip", `{"owner":"web-1"}`)
		srv.OK("POST", "/v1/tasks/pool", `{"owner":"web-10"}`)
		queueUp(srv, "/v1/tasks/pool", `"owner":"web-1"`)
		queueUp(srv, "/v1/locks/pool", `"slots":4,"owner":"web-10"`)
		queueUp(srv, "/v1/locks/pool", `"slots":4,"owner":"web-1"`)

		for query, want := range map[string]string{
			"owner=web-1":                   "task:pool@1 task:zip a B pool pool pool@2",
			"owner=web-1&limit=1":           "task:pool@1 | task:zip | a B | pool | pool | pool@2",
			"owner=web-1&limit=2":           "task:pool@1 task:zip | a B pool | pool pool@2",
			"owner=web-1&limit=4":           "task:pool@1 task:zip a B pool | pool pool@2",
			"owner=web-1&prefix=p&limit=2":  "task:pool@1 pool | pool pool@2",
			"owner=web-1&contains=A+b":      "a B",
			"owner=web-1&consistency=stale": "task:pool@1 task:zip a B pool pool pool@2",
			"owner=web":                     "",
		} {
			wantHoldings(t, srv, query, want)
		}

		page := srv.OK("GET", "/v1/holdings?owner=WEB-1&consistency=stale", "")
		wantFields(t, page, "consistency=stale")
		row := parts(t, page, "holdings")[0]
		wantFields(t, row, "name=pool slots=4 queue_length=2 task=<nil> waiter=<nil>")
		wantFields(t, part(t, row, "holder"), "owner=WEB-1")
	})
}

func TestHoldingsAreNeitherSkippedNorRepeatedWhenALockChangesBetweenPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.Hold("db", 1, `"owner":"web-1"`)
		queueUp(srv, "/v1/locks/db", `"owner":"web-1","metadata":"second"`)
		queueUp(srv, "/v1/locks/db", `"owner":"web-1","metadata":"third"`)
		queueUp(srv, "/v1/locks/db", `"owner":"web-1","metadata":"urgent","head_start":60`)
		first := srv.OK("GET", "/v1/holdings?owner=web-1&limit=2", "")
		if got := describeHoldings(parts(t, first, "holdings")); got != "db db@2" {
			t.Errorf("the first page has %q", got)
		}

		srv.OK("DELETE", "/v1/locks/db", "", "Lock-Key", key(1))
		second := srv.OK("GET", fmt.Sprint("/v1/holdings?owner=web-1&cursor=", first["cursor"]), "")
		rows := parts(t, second, "holdings")
		if got := describeHoldings(rows); got != "db@2 db" {
			t.Fatalf("the second page has %q", got)
		}
		wantFields(t, part(t, rows[0], "waiter"), "metadata=third")
		wantFields(t, part(t, rows[1], "holder"), "metadata=urgent")
	})
}

func TestHoldingsEstimateEachWaitByItsPosition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		for i := 1; i <= 5; i++ {
			srv.Hold("db", i, `"owner":"earlier"`)
			time.Sleep(10 * time.Second)
			srv.OK("DELETE", "/v1/locks/db", "", "Lock-Key", key(i))
		}
		srv.Acquire("db")
		queueUp(srv, "/v1/locks/db", `"owner":"web-1"`)
		queueUp(srv, "/v1/locks/db", `"owner":"web-1"`)

		rows := parts(t, srv.OK("GET", "/v1/holdings?owner=web-1", ""), "holdings")
		wantFields(t, part(t, rows[0], "waiter"), "expected_wait=10")
		wantFields(t, part(t, rows[1], "waiter"), "expected_wait=20")
	})
}

func TestOwnerIsFoundBehindThousandsOfOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		holdShared(srv, "crowded", "reader", 1, 2001)
		holdShared(srv, "crowded", "web-1", 3000, 1)
		holdShared(srv, "later", "web-1", 3001, 1)

		wantHoldings(t, srv, "owner=web-1", "crowded later")
		if got := describeHoldings(parts(t, srv.OK("GET", "/v1/locks?owner=web", ""), "locks")); got != "crowded later" {
			t.Errorf("the search for a substring finds %q", got)
		}
		full := strings.Repeat("crowded ", 1000)
		wantHoldings(t, srv, "owner=reader&limit=1000", full+"| "+full+"| crowded")
	})
}

func TestHoldingsHaveOnlyReadableNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.AddToken("admin", "admin")
		srv.AddToken("web", "lock:web/*", "task:web/*", "look:shared")
		admin, web := bearer("admin"), bearer("web")
		for _, path := range []string{"locks/db", "locks/shared", "locks/shared-secret", "tasks/db", "tasks/web%2Ft"} {
			srv.OK("POST", "/v1/"+path, `{"owner":"host"}`, admin...)
		}
		srv.OK("POST", "/v1/locks/web%2F1", `{"owner":"host"}`, web...)
		srv.OK("POST", "/v1/locks/web%2F2", `{}`, web...)

		wantHoldings(t, srv, "owner=host", "task:db task:web/t db shared shared-secret web/1", admin...)
		wantHoldings(t, srv, "owner=host", "task:web/t shared web/1", web...)
		wantHoldings(t, srv, "owner=host&limit=1", "task:web/t | shared | web/1", web...)
		wantHoldings(t, srv, "owner=host&prefix=db", "", web...)

		// These are the owners as a wait chain shows them.
		wantHoldings(t, srv, "owner="+url.QueryEscape("host (web)"), "web/1", admin...)
		wantHoldings(t, srv, "owner=web", "web/2", admin...)
		srv.Problem(401, apierr.CodeUnauthorized, "GET", "/v1/holdings?owner=host", "")
	})
}

func TestHoldingsHideAnUnreadableSubtreeLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.AddToken("admin", "admin")
		srv.AddToken("web", "lock:site/web/*")
		srv.OK("POST", "/v1/locks/site%2F", `{"owner":"secretive","tree":true}`, bearer("admin")...)
		queueUp(srv, "/v1/locks/site%2Fweb%2F1", `"owner":"host"`, bearer("web")...)
		queueUp(srv, "/v1/locks/site%2Fweb%2F2", `"owner":"host"`, bearer("web")...)

		for who, isShown := range map[string]bool{"admin": true, "web": false} {
			body := srv.Get("/v1/holdings?owner=host", bearer(who)...).Body
			if strings.Count(body, "blocked_by") != 2 || strings.Contains(body, "secretive") != isShown {
				t.Errorf("%s gets %s", who, body)
			}
		}
	})
}

func TestHoldingsRejectBadInput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.Acquire("db")
		cursorOfLocks := fmt.Sprint(srv.OK("GET", "/v1/locks?limit=1", "")["cursor"])

		for query, want := range map[string]string{
			"":                                `"owner" is required`,
			"owner=":                          `"owner" is required`,
			"owner=a&owner=b":                 `"owner" appears more than once`,
			"owner=a&limit=0":                 `"limit" must be a whole number from 1 to 1000`,
			"owner=a&limit=1001":              `"limit" must be a whole number from 1 to 1000`,
			"owner=a&elections=true":          `Unknown parameter "elections"`,
			"owner=a&consistency=weak":        `"consistency" must be stale or linearizable`,
			"owner=a&cursor=":                 `"cursor" must be the cursor`,
			"owner=a&cursor=n!":               `"cursor" must be the cursor`,
			"owner=a&cursor=" + cursorOfLocks: `"cursor" must be the cursor from a previous page of holdings`,
		} {
			problem := srv.Problem(400, apierr.CodeInvalidField, "GET", "/v1/holdings?"+query, "")
			if detail := fmt.Sprint(problem["detail"]); !strings.Contains(detail, want) {
				t.Errorf("%s: got %q, want %q", query, detail, want)
			}
		}
	})
}
