//go:build linux && compat

package compat

import (
	"net/http"
	"syscall"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// A job whose next run is not due during the test, and a client's request for a rate limit.
var (
	rareJob      = fields{"every": 10 * 365 * leaseTTL}
	fiveInWindow = fields{"slots": 5, "per": leaseTTL}
)

func patchLimit(name string, slots int) request {
	return request{method: http.MethodPatch, path: "/v1/limits/" + name, body: fields{"slots": slots}}
}

// requireVersion13Rules checks that a held cluster keeps the old rules for pauses, triggers and limits.
// It sends the new fields, which must not reach the log, because the other nodes may be old.
func (s *inventory) requireVersion13Rules() {
	name := "held-" + harness.NewKey()
	task, lock := "/v1/tasks/"+name, "/v1/locks/"+name
	s.runTask(task, rareJob, "complete")

	s.post(task+"/pause", fields{"owner": "ann", "reason": "upgrade"})
	s.expectConflict("task_changed", post(task+"/pause", fields{"owner": "ci", "duration": 60}))
	s.expectConflict("task_changed", post(task+"/resume", fields{"owner": "ci", "reason": "deployment"}))
	s.post(task+"/resume", fields{"owner": "ci"})
	s.post(task+"/resume", fields{"owner": "ci", "all": true})

	for range 2 {
		s.post(task+"/trigger", fields{"request_id": 7})
		s.runTask(task, rareJob, "complete")
	}

	s.expect(http.StatusOK, patchLimit(name, 1))
	for range 2 { // it has become a semaphore
		s.release(lock, s.acquire(lock, fiveInWindow).Key)
	}
}

// prepareVersion14 pauses a job and uses a rate limit, which must then outlast every upgrade and rollback.
// Call its result at version 14. That applies the new rules to both, and checks them on all nodes after the
// leader has crashed.
func (s *inventory) prepareVersion14() (use func(nodes group)) {
	const task, rate, idle = "/v1/tasks/nightly", "/v1/locks/vendor", "/v1/locks/idle-vendor"
	s.runTask(task, rareJob, "fail")
	s.post(task+"/pause", fields{"owner": "ann", "reason": "upgrade"})
	s.release(rate, s.acquire(rate, fiveInWindow).Key)
	s.watch(task, rate)

	return func(nodes group) {
		s.via = nodes[0]
		deployer := s.post("/v1/tokens/deployer", fields{"rights": []string{"task:*"}}).Secret
		asDeployer := func(action string, body fields) request {
			return request{method: http.MethodPost, path: task + action, body: body, accessToken: deployer}
		}

		s.post(task+"/trigger", fields{"request_id": 7})
		s.runTask(task, rareJob, "complete")
		s.expect(http.StatusOK, asDeployer("/pause", fields{"owner": "ann", "reason": "upgrade", "duration": 3600}))
		s.expect(http.StatusOK, patchLimit("vendor", 2))
		s.expect(http.StatusOK, patchLimit("idle-vendor", 1))

		if len(nodes) > 1 {
			nodes[0].takeLeadership(s.t)
		}
		nodes.restart(s.t, restart{stop: syscall.SIGKILL, release: current})

		s.via = nodes[len(nodes)-1]
		s.expectConflict("task_changed", post(task+"/trigger", fields{"request_id": 8}))
		for _, lock := range []string{rate, idle} { // each has one permit left in its window
			s.release(lock, s.acquire(lock, fiveInWindow).Key)
		}

		for _, s.via = range nodes {
			// The owner and the reason are Ann's, but the identity is not. The first resume ends the other pause.
			s.expectConflict("task_changed", asDeployer("/resume", fields{"owner": "ann"}))
			s.post(task+"/trigger", fields{"request_id": 7})
			s.claimTask(task, rareJob, "done")
			s.expectBusy(rate, fiveInWindow)
			s.expectBusy(idle, fiveInWindow)
		}
		s.post(task+"/resume", fields{"owner": "ann"})
	}
}
