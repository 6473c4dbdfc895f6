package v1_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// These tests check that a session of the v1 API can replace a MySQL connection and its lock
// functions, as docs/migrate/mysql.md says.

// connection emulates a MySQL connection with a session and the lock keys that it holds.
type connection struct {
	srv     *servertest.Server
	session string
	keys    map[string][]string // of each lock, oldest first
	n       int
}

func connect(srv *servertest.Server, n int) *connection {
	srv.T.Helper()
	c := &connection{srv: srv, session: key(1000 * n), keys: map[string][]string{}, n: 1000 * n}
	srv.OK("POST", "/v1/sessions", fmt.Sprintf(`{"id":"%s","owner":"connection %d"}`, c.session, n))
	return c
}

const null = "NULL"

// getLock is GET_LOCK(name, timeout). It returns 1, 0, NULL or a MySQL error number.
func (c *connection) getLock(name, timeout string) string {
	c.n++
	k := key(c.n)
	a, err := c.srv.Request(c.srv.T.Context(), "POST", "/v1/locks/"+url.PathEscape(name), `{"session":"`+c.session+`","key":"`+k+`","wait":`+timeout+`}`)
	if err != nil {
		return err.Error()
	}
	switch code := codeOf(a); {
	case a.Status == http.StatusOK:
		c.keys[name] = append(c.keys[name], k)
		return "1"
	case code == apierr.CodeHeld:
		return "0"
	case code == apierr.CodeInvalidName:
		return "3057"
	case code == "deadlock":
		return "3058"
	}
	return null
}

// releaseLock is RELEASE_LOCK(name). It returns 1, 0 if another connection holds the lock, or NULL
// if none does.
func (c *connection) releaseLock(name string) string {
	k := key(999_999) // a key that holds nothing
	if mine := c.keys[name]; len(mine) > 0 {
		k, c.keys[name] = mine[len(mine)-1], mine[:len(mine)-1]
	}
	a := c.srv.Do("DELETE", "/v1/locks/"+url.PathEscape(name), "", "Lock-Key", k)
	switch {
	case a.Status == http.StatusOK:
		return "1"
	case codeOf(a) != apierr.CodeNotHeld:
		return null
	case c.isFreeLock(name) == "1":
		return null
	}
	return "0"
}

// isFreeLock is IS_FREE_LOCK(name).
func (c *connection) isFreeLock(name string) string {
	a := c.srv.Get("/v1/locks/" + url.PathEscape(name))
	if a.Status != http.StatusOK {
		return null
	}
	if a.JSON(c.srv.T)["held"] == true {
		return "0"
	}
	return "1"
}

// isUsedLock is IS_USED_LOCK(name), but returns the owner instead of a connection ID.
func (c *connection) isUsedLock(name string) string {
	holders := parts(c.srv.T, c.srv.OK("GET", "/v1/locks/"+url.PathEscape(name), ""), "holders")
	if len(holders) == 0 {
		return null
	}
	owner, _ := holders[0]["owner"].(string)
	return owner
}

// releaseAllLocks is RELEASE_ALL_LOCKS(). It returns the number of locks released.
func (c *connection) releaseAllLocks() string {
	n, _ := c.srv.OK("DELETE", "/v1/sessions/"+c.session, "")["released"].(float64)
	return strconv.Itoa(int(n))
}

// later calls getLock in the background, and returns once the request is queued.
func (c *connection) later(name, timeout string, waiters int) <-chan string {
	got := make(chan string, 1)
	go func() { got <- c.getLock(name, timeout) }()
	c.srv.AwaitWaiters(name, waiters)
	return got
}

func codeOf(a *servertest.Response) apierr.Code {
	var p struct{ Code apierr.Code }
	_ = json.Unmarshal([]byte(a.Body), &p)
	return p.Code
}

// wantResult compares a result with what MySQL returns.
func wantResult(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%s is %s, want %s", what, got, want)
	}
}

func TestGetLockSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		wantResult(t, "GET_LOCK of a free lock", connect(srv, 1).getLock("n", "10"), "1")
	})
}

func TestGetLockTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		a, b := connect(srv, 1), connect(srv, 2)
		wantResult(t, "GET_LOCK", a.getLock("n", "0"), "1")
		wantResult(t, "GET_LOCK without a wait", b.getLock("n", "0"), "0")
		wantResult(t, "GET_LOCK with a wait", b.getLock("n", "0.05"), "0")
	})
}

func TestGetLockWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		a, b := connect(srv, 1), connect(srv, 2)
		a.getLock("n", "0")
		got := b.later("n", "60", 1)
		wantResult(t, "RELEASE_LOCK", a.releaseLock("n"), "1")
		wantResult(t, "GET_LOCK after a wait", <-got, "1")
	})
}

func TestGetLockWithNegativeTimeoutWaitsForever(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		a, b := connect(srv, 1), connect(srv, 2)
		a.getLock("n", "0")
		got := b.later("n", "-1", 1)
		if q := parts(t, srv.OK("GET", "/v1/locks/n", ""), "queue"); len(q) != 1 || q[0]["gives_up_in"] != nil {
			t.Errorf("the wait ends: %v", q)
		}
		a.releaseLock("n")
		wantResult(t, "GET_LOCK with a negative timeout", <-got, "1")
	})
}

func TestGetLockInterruptedIsNull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		a, b := connect(srv, 1), connect(srv, 2)
		a.getLock("n", "0")
		got := b.later("n", "60", 1)
		srv.OK("DELETE", "/v1/sessions/"+b.session, "") // KILL
		wantResult(t, "GET_LOCK of a killed connection", <-got, null)
	})
}

func TestGetLockOfSeveralNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		a := connect(srv, 1)
		wantResult(t, "the first GET_LOCK", a.getLock("n", "0"), "1")
		wantResult(t, "the second GET_LOCK", a.getLock("m", "0"), "1")
		wantResult(t, "IS_FREE_LOCK of the first", a.isFreeLock("n"), "0")
	})
}

func TestGetLockIsReentrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		a, b := connect(srv, 1), connect(srv, 2)
		for range 2 {
			wantResult(t, "GET_LOCK", a.getLock("n", "0"), "1")
		}
		wantResult(t, "the first RELEASE_LOCK", a.releaseLock("n"), "1")
		wantResult(t, "GET_LOCK of another, after one of two", b.getLock("n", "0"), "0")
		wantResult(t, "the second RELEASE_LOCK", a.releaseLock("n"), "1")
		wantResult(t, "the third RELEASE_LOCK", a.releaseLock("n"), null)
		wantResult(t, "GET_LOCK of another, after both", b.getLock("n", "0"), "1")
	})
}

func TestGetLockNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		a, b := connect(srv, 1), connect(srv, 2)
		wantResult(t, "GET_LOCK of an empty name", a.getLock("", "0"), "3057")
		wantResult(t, "GET_LOCK of 64 characters", a.getLock(strings.Repeat("ü", 64), "0"), "1")
		wantResult(t, "GET_LOCK of 512 bytes", a.getLock(strings.Repeat("n", 512), "0"), "1")
		wantResult(t, "GET_LOCK of 513 bytes", a.getLock(strings.Repeat("n", 513), "0"), "3057")
		wantResult(t, "GET_LOCK", a.getLock("Name", "0"), "1")
		wantResult(t, "GET_LOCK in another case, which MySQL takes for the same", b.getLock("name", "0"), "1")
	})
}

func TestGetLockErrorIsNull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		a := connect(srv, 1)
		srv.Backend.RespondWith(locktable.Outcome{Code: locktable.TooManyLocks})
		wantResult(t, "GET_LOCK of a full server", a.getLock("n", "0"), null)
	})
}

func TestReleaseLockByItsHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		a := connect(srv, 1)
		a.getLock("n", "0")
		wantResult(t, "RELEASE_LOCK", a.releaseLock("n"), "1")
		wantResult(t, "IS_FREE_LOCK", a.isFreeLock("n"), "1")
	})
}

func TestReleaseLockOfAnotherIsZero(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		a, b := connect(srv, 1), connect(srv, 2)
		a.getLock("n", "0")
		wantResult(t, "RELEASE_LOCK", b.releaseLock("n"), "0")
		wantResult(t, "IS_FREE_LOCK", b.isFreeLock("n"), "0")
	})
}

func TestReleaseLockOfFreeLockIsNull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		wantResult(t, "RELEASE_LOCK", connect(srv, 1).releaseLock("n"), null)
	})
}

func TestIsFreeLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		a := connect(srv, 1)
		wantResult(t, "IS_FREE_LOCK", a.isFreeLock("n"), "1")
		a.getLock("n", "0")
		wantResult(t, "IS_FREE_LOCK", a.isFreeLock("n"), "0")
		wantResult(t, "IS_FREE_LOCK of an empty name", a.isFreeLock(""), null)
	})
}

func TestIsUsedLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		a := connect(srv, 1)
		wantResult(t, "IS_USED_LOCK", a.isUsedLock("n"), null)
		srv.OK("POST", "/v1/locks/n", `{"owner":"connection 7"}`)
		wantResult(t, "IS_USED_LOCK", a.isUsedLock("n"), "connection 7")
	})
}

func TestReleaseAllLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		a := connect(srv, 1)
		for _, name := range []string{"n", "m", "m"} {
			a.getLock(name, "0")
		}
		wantResult(t, "RELEASE_ALL_LOCKS", a.releaseAllLocks(), "3")
		wantResult(t, "IS_FREE_LOCK", a.isFreeLock("m"), "1")
		wantResult(t, "RELEASE_ALL_LOCKS of nothing", connect(srv, 2).releaseAllLocks(), "0")
	})
}

func TestSessionEndReleasesItsLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		a, b := connect(srv, 1), connect(srv, 2)
		a.getLock("n", "0")
		got := b.later("n", "60", 1)
		// A lost connection stops renewing. A short TTL simulates that.
		srv.OK("POST", "/v1/sessions/"+a.session+"/renew", `{"ttl":0.001}`)
		wantResult(t, "GET_LOCK after the releaseer's session", <-got, "1")
	})
}

func TestGetLockOutlivesTransactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		a, b := connect(srv, 1), connect(srv, 2)
		a.getLock("n", "0")
		srv.OK("POST", "/v1/sessions/"+a.session+"/renew", "") // unrelated requests in between
		srv.OK("POST", "/v1/locks/m", "")
		wantResult(t, "GET_LOCK of another", b.getLock("n", "0"), "0")
	})
}

// As with MySQL's error 3058, the request that would complete the cycle is rejected immediately.
// The other keeps waiting, and gets the lock when it is released.
func TestGetLockDeadlockIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		a, b := connect(srv, 1), connect(srv, 2)
		a.getLock("n", "0")
		b.getLock("m", "0")
		waits := a.later("m", "60", 1)
		wantResult(t, "GET_LOCK that completes a cycle", b.getLock("n", "60"), "3058")
		p := srv.Problem(409, "deadlock", "POST", "/v1/locks/n", `{"session":"`+b.session+`","key":"`+key(1)+`","wait":60}`)
		cycle := parts(t, p, "cycle")
		if len(cycle) != 2 || cycle[0]["owner"] != "connection 2" || cycle[0]["waits_for"] != "n" || cycle[0]["held_by"] != "connection 1" ||
			cycle[1]["owner"] != "connection 1" || cycle[1]["waits_for"] != "m" || cycle[1]["held_by"] != "connection 2" {
			t.Errorf("cycle: got %v", cycle)
		}
		wantResult(t, "RELEASE_LOCK", b.releaseLock("m"), "1")
		wantResult(t, "GET_LOCK of the other", <-waits, "1")
	})
}
