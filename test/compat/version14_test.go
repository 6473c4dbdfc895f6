//go:build linux && compat

package compat

import (
	"net/http"
	"syscall"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// requireVersion13IsRefused checks that a held cluster rejects a stop and an overlap, and changes nothing.
func (s *inventory) requireVersion13IsRefused() {
	name := "held-" + harness.NewKey()
	task, token := "/v1/tasks/"+name, "/v1/tokens/"+name
	attempt := s.claimTask(task, nil, "claimed")
	secret := s.post(token, fields{"rights": []string{"read:*"}}).Secret

	for _, r := range []request{
		post(task+"/stop", fields{"token": attempt.FencingToken, "reason": "it hangs"}),
		post(task+"/stop", fields{"token": attempt.FencingToken, "reason": "it hangs", "now": true}),
		post(token+"/rotate", fields{"keep_old": 3600}),
	} {
		if code := s.expect(http.StatusNotImplemented, r).code; code != "not_yet_supported" {
			s.t.Errorf("%s: got the error code %q, want not_yet_supported", r.path, code)
		}
	}
	s.post(task+"/complete", fields{"key": attempt.Key})
	s.expect(http.StatusOK, showSelf(secret))

	s.post(token+"/change", fields{"keep_old": 0})
	s.post(token+"/rotate", fields{"keep_old": 0})
	s.expect(http.StatusUnauthorized, showSelf(secret))
}

// useVersion13 stops an attempt and keeps an old secret, and checks both on all nodes after a crash.
func (s *inventory) useVersion13(nodes group) {
	const task, token = "/v1/tasks/hung", "/v1/tokens/overlapping"
	s.via = nodes[0]
	attempt := s.claimTask(task, nil, "claimed")
	s.expect(http.StatusAccepted, post(task+"/stop", fields{"token": attempt.FencingToken, "reason": "it hangs"}))
	old := s.post(token, fields{"rights": []string{"read:*"}}).Secret
	s.post(token+"/rotate", fields{"keep_old": 3600})

	nodes.restart(s.t, restart{stop: syscall.SIGKILL, release: current})

	for _, s.via = range nodes {
		s.expectConflict("not_claimant", post(task+"/renew", fields{"key": attempt.Key}))
		s.expect(http.StatusOK, showSelf(old))
	}
}

func showSelf(secret string) request {
	return request{method: http.MethodGet, path: "/v1/tokens/self", accessToken: secret}
}
