//go:build linux && compat

package compat

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// kindsOfState has a function for each kind of lock, task and access token. It creates that state
// under the given name, and has the inventory watch it. Its result checks what no query shows: that
// the lock keys and secrets work, and that the state has its effect on later requests.
//
// The tickets, stamps and markers of Redis transactions are short-lived, and left out.
var kindsOfState = map[string]func(s *inventory, name string) (use func()){
	"queue":     leaseWithWaiters,
	"ask":       askedLease,
	"broken":    brokenLeaseWithLockDelay,
	"shared":    sharedLeases,
	"session":   sessionWithLeases,
	"multi":     multiLock,
	"semaphore": semaphore,
	"rate":      rateLimit,
	"limit":     operatorLimits,
	"subtree":   subtreeLock,
	"token":     accessTokens,
	"identity":  accessTokensWithoutSecrets,
	"once":      oneTimeTasks,
	"scheduled": scheduledTasks,
	"control":   pausedAndTriggeredJobs,
	"revision":  taskWithRevisions,
	"redis":     redisKeys,
}

func leaseWithWaiters(s *inventory, name string) func() {
	lock := "/v1/locks/" + name
	spent := s.acquire(lock, nil)
	s.release(lock, spent.Key)
	s.shortLived = append(s.shortLived, func() { s.expectConflict("key_spent", claim(lock, fields{"key": spent.Key})) })
	holder := s.acquire(lock, nil)
	second := s.enqueue(lock, fields{"owner": "second"})
	first := s.enqueue(lock, fields{"owner": "first", "head_start": 600})
	s.watch(lock, lock+"/history")
	return func() {
		s.post(lock+"/renew", fields{"key": holder.Key})
		s.release(lock, holder.Key)
		s.release(lock, first().Key)
		s.release(lock, second().Key)
	}
}

func askedLease(s *inventory, name string) func() {
	lock := "/v1/locks/" + name
	holder := s.acquire(lock, nil)
	s.post(lock+"/ask", fields{"owner": "bob", "reason": "urgent", "within": 3600})
	s.watch(lock)
	return func() {
		asked, _ := s.post(lock+"/renew", fields{"key": holder.Key}).Asked.(fields)
		if asked["reason"] != "urgent" {
			s.t.Errorf("the holder of %s is asked with %+v, want the reason urgent", name, asked)
		}
	}
}

func brokenLeaseWithLockDelay(s *inventory, name string) func() {
	lock := "/v1/locks/" + name
	holder := s.acquire(lock, fields{"lock_delay": 3600})

	// The release in the test of a stopped upgrade does not know the parameter "now", so the holder
	// ends the lease if it is stopping.
	eventually(s.t, func() error {
		status, body, err := s.via.send(request{method: http.MethodDelete, path: lock + "/holders?reason=stuck"})
		if err == nil && status != http.StatusOK && status != http.StatusAccepted {
			err = fmt.Errorf("%v: the force-release of %s got %d: %s", s.via, name, status, body)
		}
		return err
	})
	s.expectConflict("broken", request{method: http.MethodDelete, path: lock, lockKey: holder.Key})

	s.watch(lock, lock+"/history")
	s.shortLived = append(s.shortLived, func() { s.expectConflict("broken", post(lock+"/renew", fields{"key": holder.Key})) })
	return func() { s.expectBusy(lock, nil) }
}

func sharedLeases(s *inventory, name string) func() {
	lock, shared := "/v1/locks/"+name, fields{"mode": "shared"}
	a, b := s.acquire(lock, shared), s.acquire(lock, shared)
	s.watch(lock)
	return func() {
		s.release(lock, a.Key)
		s.expectBusy(lock, nil)
		s.release(lock, b.Key)
		s.acquire(lock, nil)
	}
}

func sessionWithLeases(s *inventory, name string) func() {
	id, a, b := harness.NewKey(), "/v1/locks/"+name+"-a", "/v1/locks/"+name+"-b"
	session := "/v1/sessions/" + id
	s.post("/v1/sessions", fields{"id": id, "ttl": leaseTTL, "owner": "ann"})
	for _, lock := range []string{a, a, b} { // the second is reentrant
		s.acquire(lock, fields{"session": id})
	}
	s.watch(session, a, b)
	return func() {
		s.post(session+"/renew", fields{})
		s.expectBusy(a, nil)
		s.release(session, "")
		s.acquire(a, nil)
		s.acquire(b, nil)
	}
}

func multiLock(s *inventory, name string) func() {
	a, b, c := name+"-a", name+"-b", name+"-c"
	holder := s.acquire("/v1/locks", fields{"names": []any{a, fields{"name": b, "mode": "shared"}}})
	waiter := s.enqueue("/v1/locks", fields{"names": []any{b, c}})
	s.watch("/v1/locks?prefix=" + name + "-")
	return func() {
		s.post("/v1/holds/renew", fields{"key": holder.Key})
		s.release("/v1/holds", holder.Key)
		waiter()
		s.acquire("/v1/locks/"+a, nil)
		s.expectBusy("/v1/locks/"+c, nil)
	}
}

func semaphore(s *inventory, name string) func() {
	lock, one, two := "/v1/locks/"+name, fields{"slots": 3}, fields{"slots": 3, "take": 2}
	heavy := s.acquire(lock, two)
	s.acquire(lock, one)
	s.watch(lock)
	return func() {
		s.expectBusy(lock, one)
		s.release(lock, heavy.Key)
		s.acquire(lock, two)
	}
}

func rateLimit(s *inventory, name string) func() {
	lock, options := "/v1/locks/"+name, fields{"slots": 5, "per": leaseTTL, "take": 2}
	s.release(lock, s.acquire(lock, options).Key)
	s.watch(lock)
	return func() {
		s.acquire(lock, options)
		s.expectBusy(lock, options)
	}
}

func operatorLimits(s *inventory, name string) func() {
	set := func(name string, limit fields) {
		s.expect(http.StatusOK, request{method: http.MethodPut, path: "/v1/limits/" + name, body: limit})
	}
	pool, rate, paused := name+"-pool", name+"-rate", name+"-paused"
	set(pool, fields{"slots": 2})
	set(rate, fields{"slots": 2, "per": leaseTTL})
	set(paused, fields{"slots": 0})
	s.acquire("/v1/locks/"+pool, nil)
	s.acquire("/v1/locks/"+rate, nil)
	waiter := s.enqueue("/v1/locks/"+paused, nil)
	s.watch("/v1/limits?prefix="+name+"-", "/v1/locks?prefix="+name+"-")
	return func() {
		for _, lock := range []string{"/v1/locks/" + pool, "/v1/locks/" + rate} {
			s.acquire(lock, nil)
			s.expectBusy(lock, nil)
		}
		set(paused, fields{"slots": 1})
		waiter()
	}
}

func subtreeLock(s *inventory, name string) func() {
	root := "/v1/locks/" + name + "%2F"
	holder := s.acquire(root, fields{"tree": true})
	waiter := s.enqueue(root+"a", nil)
	s.watch(root, root+"a")
	return func() {
		s.expectBusy(root+"b", nil)
		s.release(root, holder.Key)
		waiter()
	}
}

func accessTokens(s *inventory, name string) func() {
	token, revokedToken := "/v1/tokens/"+name, "/v1/tokens/"+name+"-revoked"
	rights := []string{"lock:" + name + "-*"}
	acquire := func(secret, lock string, want int) {
		r := claim("/v1/locks/"+lock, nil)
		r.accessToken = secret
		s.expect(want, r)
	}
	replaced := s.post(token, fields{"rights": rights, "max_locks": 2}).Secret
	secret := s.expect(http.StatusOK, request{method: http.MethodPost, path: token + "/rotate"}).Secret
	revoked := s.post(revokedToken, fields{"rights": rights}).Secret
	s.release(revokedToken, "")
	acquire(secret, name+"-a", http.StatusOK)
	s.watch(token, "/v1/locks/"+name+"-a")
	return func() {
		acquire(replaced, name+"-b", http.StatusUnauthorized)
		acquire(revoked, name+"-b", http.StatusUnauthorized)
		acquire(secret, "other", http.StatusForbidden)
		acquire(secret, name+"-b", http.StatusOK)
		acquire(secret, name+"-c", http.StatusTooManyRequests)
	}
}

// The nodes have neither TLS nor an issuer to ask, so no client logs in with these access tokens.
func accessTokensWithoutSecrets(s *inventory, name string) func() {
	oidc, certificate := "/v1/tokens/"+name+"-oidc", "/v1/tokens/"+name+"-certificate"
	rights := []string{"lock:" + name + "-*"}
	s.post(oidc, fields{
		"rights": rights, "issuer": "https://127.0.0.1:1", "audience": "locks", "claims": fields{"sub": []string{name}},
	})
	s.post(certificate, fields{"rights": rights, "certificate": name + ".example"})
	s.watch(oidc, certificate)
	return func() {}
}

// runTask claims a task, and reports the outcome "complete" or "fail".
func (s *inventory) runTask(path string, options fields, outcome string) {
	s.t.Helper()
	s.endAttempt(path, s.claimTask(path, options, "claimed"), outcome)
}

func (s *inventory) endAttempt(path string, attempt reply, outcome string) {
	s.t.Helper()
	field := map[string]string{"complete": "result", "fail": "error"}[outcome]
	s.post(path+"/"+outcome, fields{"key": attempt.Key, field: fmt.Sprint("attempt ", attempt.FencingToken)})
}

func oneTimeTasks(s *inventory, name string) func() {
	task := "/v1/tasks/" + name
	done, failed, running, unknown := task+"-done", task+"-failed", task+"-running", task+"-unknown"
	s.runTask(done, nil, "complete")
	s.runTask(failed, fields{"max_attempts": 1}, "fail")
	s.runTask(running, nil, "fail")
	attempt := s.claimTask(running, nil, "claimed")
	s.post(running+"/renew", fields{"key": attempt.Key, "progress": "half"})
	lost := s.claimTask(unknown, fields{"at_most_once": true, "ttl": 0.1}, "claimed")
	s.claimTask(unknown, fields{"at_most_once": true, "wait": -1}, "unknown")
	s.watch(done, failed, running, unknown)
	return func() {
		s.claimTask(done, nil, "done")
		s.claimTask(failed, fields{"max_attempts": 1}, "failed")
		s.endAttempt(running, attempt, "complete")
		s.claimTask(running, nil, "done")
		s.post(unknown+"/settle", fields{"verdict": "retry", "token": lost.FencingToken})
		s.claimTask(unknown, fields{"at_most_once": true}, "claimed")
	}
}

func scheduledTasks(s *inventory, name string) func() {
	task := "/v1/tasks/" + name
	done, open, running, frequent := task+"-done", task+"-open", task+"-running", task+"-frequent"
	// Neither schedule has its next run during the test.
	every := fields{"every": 10 * 365 * leaseTTL}
	month := time.Now().AddDate(0, 0, -60).Month()
	cron := fields{"cron": fmt.Sprintf("30 2 1 %d *", month), "zone": "Europe/Zurich"}
	s.runTask(done, cron, "complete")
	s.runTask(open, every, "fail")
	attempt := s.claimTask(running, every, "claimed")
	s.watch(done, open, running, done+"/history", open+"/history", running+"/history")

	everySecond := fields{"every": 1, "max_attempts": 1}
	for _, outcome := range []string{"fail", "complete"} {
		var run reply
		for ; run.Status != "claimed"; time.Sleep(pollInterval) {
			run = s.acquire(frequent, everySecond)
		}
		s.endAttempt(frequent, run, outcome)
	}
	s.record(frequent+"/history", func(n *node) any {
		var history struct{ Runs []any }
		n.get(s.t, frequent+"/history", &history)
		runs := slices.DeleteFunc(history.Runs, func(run any) bool { return run.(fields)["attempts"] == 0.0 })
		if len(runs) != 2 {
			s.t.Errorf("%v: %s has the runs %v, want two", n, frequent, runs)
		}
		return runs
	})
	return func() {
		s.claimTask(done, cron, "done")
		if retry := s.claimTask(open, every, "claimed"); retry.Attempt != 2 {
			s.t.Errorf("%s continues with attempt %d, want 2", open, retry.Attempt)
		}
		s.endAttempt(running, attempt, "complete")
		s.claimTask(running, every, "done")
		eventually(s.t, func() error {
			if got := s.acquire(frequent, everySecond).Status; got != "claimed" {
				return fmt.Errorf("a claim on %s is %s, want claimed", frequent, got)
			}
			return nil
		})
	}
}

func pausedAndTriggeredJobs(s *inventory, name string) func() {
	paused, triggered := "/v1/tasks/"+name+"-paused", "/v1/tasks/"+name+"-triggered"
	every := fields{"every": 10 * 365 * leaseTTL} // the next run is not due during the test
	s.runTask(paused, every, "fail")
	s.post(paused+"/pause", fields{"owner": "ann", "reason": "upgrade"})
	s.runTask(triggered, every, "complete")
	s.post(triggered+"/trigger", fields{"owner": "ann"})
	s.watch(paused, triggered, paused+"/history", triggered+"/history")
	return func() {
		s.claimTask(paused, every, "done") // without the pause, the failed run would get a retry
		s.runTask(triggered, every, "complete")
		s.claimTask(triggered, every, "done")
	}
}

func taskWithRevisions(s *inventory, name string) func() {
	task := "/v1/tasks/" + name
	s.runTask(task, fields{"revision": 40}, "complete")
	running := s.claimTask(task, fields{"revision": 41}, "claimed")
	waiter := s.enqueue(task, fields{"revision": 43})
	s.watch(task, task+"/history")
	return func() {
		s.claimTask(task, fields{"revision": 40}, "outdated")
		s.endAttempt(task, running, "complete")
		s.endAttempt(task, waiter(), "complete")
		s.claimTask(task, fields{"revision": 42}, "outdated")
		s.claimTask(task, fields{"revision": 43}, "done")
	}
}

func redisKeys(s *inventory, name string) func() {
	key, hash := name+"-key", name+"-hash"
	s.via.redis(s.t, fmt.Sprint("SET ", key, " ann EX ", leaseTTL),
		"DEL "+hash, "HINCRBY "+hash+" ann 1", "HINCRBY "+hash+" ann 1", fmt.Sprint("EXPIRE ", hash, " ", leaseTTL))
	reads, want := []string{"GET " + key, "HGET " + hash + " ann"}, "$3 ann $1 2"
	s.expectRedis(want, reads...)
	s.record(name, func(n *node) any { return n.redis(s.t, reads...) })
	s.watch("/v1/locks?prefix=" + name + "-")
	return func() {
		s.expectRedis("$-1", "SET "+key+" bob NX EX 60")
		s.expectRedis(":1", "HINCRBY "+hash+" ann -1")
		s.expectRedis(":2", "DEL "+key+" "+hash)
		s.acquire("/v1/locks/"+key, nil)
	}
}
