package v1_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// deadHost is a client whose task claims an operator ends at once, while its leases last.
type deadHost struct {
	*testing.T
	srv     *servertest.Server
	headers []string
}

// lease acquires a lock for an hour, and returns its lock key.
func (h *deadHost) lease(name, fields string) string {
	h.Helper()
	return fmt.Sprint(h.srv.OK("POST", "/v1/locks/"+name, `{"ttl":3600,`+fields+`}`, h.headers...)["key"])
}

// stopAttempt claims a task, ends that claim a second later, and returns its fencing token.
func (h *deadHost) stopAttempt(name, fields string) (token string) {
	h.Helper()
	token = servertest.FencingToken(h.srv.OK("POST", "/v1/tasks/"+name, `{"ttl":3600,`+fields+`}`, h.headers...))
	time.Sleep(time.Second)
	h.srv.OK("POST", "/v1/tasks/"+name+"/stop", `{"now":true,"reason":"it is dead","token":`+token+`}`, h.headers...)
	time.Sleep(time.Second)
	return token
}

// wantBlockers checks a task's state and blockers in both reads. "db?" is a blocker without a holder.
func (h *deadHost) wantBlockers(name, want string) {
	h.Helper()
	listed := parts(h.T, h.srv.OK("GET", "/v1/tasks", "", h.headers...), "tasks")
	shown := h.srv.OK("GET", "/v1/tasks/"+name, "", h.headers...)

	for _, task := range append(listed, shown) {
		if task["name"] != shown["name"] {
			continue
		}

		got := fmt.Sprint(task["state"])
		if task["blockers"] != nil {
			for _, blocker := range parts(h.T, task, "blockers") {
				if got += fmt.Sprint(" ", blocker["name"]); blocker["holder"] == nil {
					got += "?"
				}
			}
		}
		if got != want {
			h.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

const (
	migration = `"owner":"host","metadata":"migrate.sh"`
	yearly    = `"every":31536000,`
)

func TestBlockersAfterAStoppedAttempt(t *testing.T) {
	for name, row := range map[string]struct {
		story func(h *deadHost)
		want  string
	}{
		"the claim's metadata, or the task's name": {func(h *deadHost) {
			h.lease("db", migration)
			h.lease("t", `"owner":"host"`)
			h.stopAttempt("t", migration)
		}, "blocked t db"},
		"other metadata, another owner, or a wait": {func(h *deadHost) {
			h.lease("mail", `"owner":"host","metadata":"mail.sh"`)
			h.lease("t", `"owner":"host-2","metadata":"migrate.sh"`)
			queueUp(h.srv, "/v1/locks/t", migration)
			h.stopAttempt("t", migration)
		}, "retrying"},
		"renewed or granted since": {func(h *deadHost) {
			lockKey := h.lease("t", migration)
			h.stopAttempt("t", migration)
			h.srv.OK("POST", "/v1/locks/t/renew", `{"key":"`+lockKey+`"}`)
			h.lease("db", migration)
		}, "retrying"},
		"two leases of one lock": {func(h *deadHost) {
			h.lease("db", migration+`,"slots":2`)
			h.lease("db", migration+`,"slots":2`)
			h.stopAttempt("t", migration)
		}, "blocked db?"},
		"one lease with both the name and the metadata": {func(h *deadHost) {
			h.lease("t", migration)
			h.stopAttempt("t", migration)
		}, "blocked t"},
		"the second of two leases, because the first is renewed": {func(h *deadHost) {
			lockKey := h.lease("t", `"owner":"host","slots":2`)
			h.lease("t", `"owner":"host","slots":2`)
			h.stopAttempt("t", migration)
			h.srv.OK("POST", "/v1/locks/t/renew", `{"key":"`+lockKey+`"}`)
		}, "blocked t"},
		"a call cannot start either": {func(h *deadHost) {
			h.lease("t", migration)
			h.stopAttempt("t", yearly+migration)
			h.srv.OK("POST", "/v1/tasks/t", `{`+yearly+migration+`,"cannot_start":"busy"}`)
		}, "blocked t"},
		"after a run that has succeeded": {func(h *deadHost) {
			(&job{T: h.T, srv: h.srv}).succeed(`"revision":1`)
			h.lease("db", migration)
			h.stopAttempt("t", migration+`,"revision":2`)
		}, "blocked db"},
		"behind a thousand holders": {func(h *deadHost) {
			holdShared(h.srv, "t", "reader", 1, 1001)
			h.lease("t", `"owner":"host","mode":"shared"`)
			h.stopAttempt("t", migration)
		}, "blocked t"},
		"more than ten": {func(h *deadHost) {
			for name := range strings.FieldsSeq("a b c d e f g h i j k") {
				h.lease(name, migration)
			}
			h.stopAttempt("t", migration)
		}, "blocked a b c d e f g h i j"},
		"anonymous clients": {func(h *deadHost) {
			h.lease("db", `"owner":""`)
			h.stopAttempt("t", `"owner":""`)
		}, "retrying"},
		"an ordinary failure": {func(h *deadHost) {
			h.lease("t", migration)
			failAttempt(h.srv, "t", "{"+migration+"}")
		}, "retrying"},
		"an error that starts like that of a stop": {func(h *deadHost) {
			h.lease("payroll", migration)
			claim := h.srv.OK("POST", "/v1/tasks/t", "{"+migration+"}")
			h.srv.OK("POST", "/v1/tasks/t/fail", fmt.Sprintf(`{"key":%q,"error":"stopped after 10 redirects"}`, claim["key"]))
		}, "retrying"},
		"no attempt can follow": {func(h *deadHost) {
			h.lease("db", migration)
			h.stopAttempt("t", migration+`,"at_most_once":true`)
		}, "unknown db"},
		"the verdict retry": {func(h *deadHost) {
			h.lease("db", migration)
			token := h.stopAttempt("t", yearly+migration+`,"at_most_once":true`)
			h.srv.OK("POST", "/v1/tasks/t/settle", `{"verdict":"retry","token":`+token+`}`)
		}, "blocked db"},
		"the verdict retry after an ordinary failure": {func(h *deadHost) {
			h.lease("payroll", migration)
			failAttempt(h.srv, "t", `{"max_attempts":1,`+migration+`}`)
			token := servertest.FencingToken(h.srv.OK("GET", "/v1/tasks/t", ""))
			h.srv.OK("POST", "/v1/tasks/t/settle", `{"verdict":"retry","token":`+token+`}`)
		}, "open"},
		"the verdict done": {func(h *deadHost) {
			h.lease("db", migration)
			token := h.stopAttempt("t", yearly+migration)
			h.srv.OK("POST", "/v1/tasks/t/settle", `{"verdict":"done","token":`+token+`}`)
		}, "done"},
		"another host has reserved the retry": {func(h *deadHost) {
			h.lease("db", migration)
			h.stopAttempt("t", yearly+migration)
			h.srv.OK("POST", "/v1/tasks/t", `{`+yearly+`"owner":"host-2","metadata":"migrate.sh"}`, "Task-Reserve", "true")
		}, "blocked db"},
		"the retry has started": {func(h *deadHost) {
			h.lease("db", migration)
			h.stopAttempt("t", yearly+migration)
			h.srv.OK("POST", "/v1/tasks/t", `{`+yearly+migration+`}`)
		}, "running"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := &deadHost{T: t, srv: servertest.Start(t)}
				row.story(h)
				h.wantBlockers("t", row.want)
			})
		})
	}
}

func TestOneSearchGivesEachStoppedTaskItsOwnBlockers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &deadHost{T: t, srv: servertest.Start(t)}
		h.lease("early", migration)
		h.stopAttempt("a", migration)
		h.lease("late", migration)
		h.stopAttempt("b", migration)
		h.lease("mail", `"owner":"host","metadata":"mail.sh"`)
		h.stopAttempt("c", `"owner":"host","metadata":"mail.sh"`)

		h.wantBlockers("a", "blocked early")
		h.wantBlockers("b", "blocked early late")
		h.wantBlockers("c", "blocked mail")
	})
}

func TestTaskWithTooManyBlockersLeavesAnotherItsOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &deadHost{T: t, srv: servertest.Start(t)}
		h.lease("z", migration)
		h.stopAttempt("early", migration)
		for name := range strings.FieldsSeq("a b c d e f g h i j k") {
			h.lease(name, migration)
		}
		h.stopAttempt("late", migration)

		h.wantBlockers("early", "blocked z")
	})
}

func TestBlockersHaveOnlyReadableLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &deadHost{T: t, srv: servertest.Start(t), headers: bearer("admin")}
		h.srv.AddToken("admin", "admin")
		h.srv.AddToken("web", "look:web-*")
		h.srv.AddToken("job", "look:web-job")
		h.lease("secret", migration)
		h.lease("web-db", migration)
		h.stopAttempt("web-job", migration)

		for who, want := range map[string]string{"admin": "blocked secret web-db", "web": "blocked web-db", "job": "retrying"} {
			h.headers = bearer(who)
			h.wantBlockers("web-job", want)
		}
	})
}

func TestCallThatCannotStartIsBlockedByTheLockOfItsNameWhileThatIsBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &deadHost{T: t, srv: servertest.Start(t)}
		lockKey := h.lease("t", `"owner":"worker-3"`)
		h.srv.OK("POST", "/v1/tasks/t", `{`+yearly+`"cannot_start":"busy"}`)
		h.wantBlockers("t", "blocked t?")

		h.srv.OK("DELETE", "/v1/locks/t", "", "Lock-Key", lockKey)
		h.wantBlockers("t", "blocked")
		h.srv.OK("PUT", "/v1/limits/t", `{"slots":0}`)
		h.wantBlockers("t", "blocked t?")

		h.srv.OK("POST", "/v1/tasks/t", `{`+yearly+migration+`}`)
		h.wantBlockers("t", "running")
	})
}

// One turn reads the locks of 256 tasks.
func TestSubtreeLockBlocksMoreTasksThanOneTurnReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &deadHost{T: t, srv: servertest.Start(t)}
		h.lease("jobs%2F", `"tree":true`)
		for i := range 257 {
			h.srv.OK("POST", fmt.Sprint("/v1/tasks/jobs%2F", i), `{`+yearly+`"cannot_start":"busy"}`)
		}

		if got := strings.Count(h.srv.Get("/v1/tasks?limit=1000").Body, `"blockers"`); got != 257 {
			t.Errorf("%d tasks have blockers, want all 257", got)
		}
	})
}

func TestAdviceAfterAStoppedAttemptMentionsTheLocksOfADeadHost(t *testing.T) {
	for _, fields := range []string{migration, yearly + migration} {
		synctest.Test(t, func(t *testing.T) {
			j := newJob(t)
			(&deadHost{T: t, srv: j.srv}).stopAttempt("t", fields)
			if _, advice := j.findingTexts(); !strings.Contains(advice, "force-release its locks") {
				t.Errorf("%s: the advice is %q", fields, advice)
			}
		})
	}
}
