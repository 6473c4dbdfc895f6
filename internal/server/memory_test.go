package server_test

import (
	"bufio"
	"context"
	"math"
	"runtime"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

func withMaxTaskMemory(bytes uint64) servertest.Option {
	return func(config *server.Config) { config.MaxTaskMemory = bytes }
}

// The memory limit belongs to the process, so this test must not run in parallel with others.
func TestHeapNearTheMemoryLimitIsReportedButRejectsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, withMaxTaskMemory(10_000))
		srv.AddToken("operator", "look:*")
		srv.AddToken("team", "task:team-*")

		runtime.GC()
		live := srv.Metric("memory_live_bytes")
		if live == 0 {
			t.Fatal("the metrics report no live heap")
		}
		previous := debug.SetMemoryLimit(int64(live / 10))
		defer debug.SetMemoryLimit(previous)

		srv.OK("POST", "/v1/tasks/team-a", "", servertest.Bearer("team")...)
		for caller, want := range map[string]bool{"operator": true, "team": false} {
			body := srv.Want(200, "*", "GET", "/v1/findings", "", servertest.Bearer(caller)...).Body
			if strings.Contains(body, `"kind":"near_memory_limit"`) != want {
				t.Errorf("%s: got %s", caller, body)
			}
		}
	})
}

// This test must not run in parallel with others either.
func TestHalfOfTheMachineStandsInForAMissingMemoryLimit(t *testing.T) {
	const none = math.MaxInt64
	previous := debug.SetMemoryLimit(-1)
	defer debug.SetMemoryLimit(previous)

	synctest.Test(t, func(t *testing.T) {
		var machine atomic.Uint64
		srv := servertest.Start(t, func(config *server.Config) { config.MachineMemory = machine.Load })
		runtime.GC()

		for _, test := range []struct {
			limit   int64
			machine uint64
			want    float64
			notice  bool
		}{
			{limit: none, machine: 2000, want: 1000, notice: true},
			{limit: none, machine: 2 << 40, want: 1 << 40},
			{limit: none, machine: 0, want: none},
			{limit: 1 << 40, machine: 2000, want: 1 << 40},
		} {
			debug.SetMemoryLimit(test.limit)
			machine.Store(test.machine)

			if got := srv.Metric("memory_limit_bytes"); got != test.want {
				t.Errorf("%+v: the metric is %v", test, got)
			}
			body := srv.Get("/v1/findings").Body
			for _, text := range []string{"near_memory_limit", "half of the machine"} {
				if strings.Contains(body, text) != test.notice {
					t.Errorf("%+v: the findings are %s", test, body)
				}
			}
		}
	})
}

// This test must not run in parallel with others either.
func TestHeapNearTheMemoryLimitIsLoggedOnceAnHour(t *testing.T) {
	previous := debug.SetMemoryLimit(math.MaxInt64)
	defer debug.SetMemoryLimit(previous)

	synctest.Test(t, func(t *testing.T) {
		var machine atomic.Uint64
		machine.Store(1 << 40)
		srv := servertest.Start(t, func(config *server.Config) { config.MachineMemory = machine.Load })
		runtime.GC()

		wantWarningsAfter := func(delay time.Duration, want int) {
			t.Helper()
			synctest.Sleep(delay)

			const warning = `level=WARN msg="running out of memory" cause="This node uses`
			if got := strings.Count(srv.Logs.String(), warning); got != want {
				t.Fatalf("got %d warnings, want %d:\n%s", got, want, srv.Logs)
			}
		}

		wantWarningsAfter(time.Minute, 0)

		machine.Store(2000)
		wantWarningsAfter(5*time.Second, 1)
		wantWarningsAfter(59*time.Minute, 1)
		wantWarningsAfter(2*time.Minute, 2)
	})
}

func TestTaskMemoryLimitRejectsOnlyNewTasks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const oneRecord = 600 + 2 + locktable.KeyLen // with a name and an owner of one letter each
		srv := servertest.Start(t, withMaxTaskMemory(oneRecord))
		key := `"key":"` + servertest.Key(1) + `"`
		claim := `{"owner":"o",` + key + `}`
		srv.OK("POST", "/v1/tasks/a", claim)

		for _, metric := range []string{"capacity_used", "capacity_limit"} {
			if got := srv.Metric(metric, "task_memory_bytes"); got != oneRecord {
				t.Errorf("%s is %v, want %d", metric, got, oneRecord)
			}
		}
		if body := srv.Get("/v1/findings").Body; !strings.Contains(body, "100% of the limit on task memory") {
			t.Errorf("the findings are %s", body)
		}

		srv.Problem(429, apierr.CodeTooManyTasks, "POST", "/v1/tasks/b", "")
		srv.Problem(429, apierr.CodeTooManyTasks, "POST", "/v1/tasks/job", `{"every":3600}`)
		if got := srv.Metric("refusals_total", "too_many_tasks"); got != 2 {
			t.Errorf("%v rejections were counted, want 2", got)
		}

		srv.Acquire("lock")
		srv.OK("POST", "/v1/tasks/a", claim)
		srv.OK("POST", "/v1/tasks/a/complete", `{"result":"done",`+key+`}`)
		srv.OK("DELETE", "/v1/tasks/a", "")
		srv.OK("POST", "/v1/tasks/b", "")
	})
}

func TestTaskMemoryLimitRejectsNewLargeMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, withMaxTaskMemory(2000), withRedis)
		small, large := strings.Repeat("m", 512), strings.Repeat("m", 513)
		body := func(field string, n int, metadata string) string {
			return `{"` + field + `":"` + servertest.Key(n) + `","metadata":"` + metadata + `"}`
		}
		conn := srv.DialPort("redis")
		replies := bufio.NewReader(conn)
		wantReply := func(command, want string) {
			t.Helper()
			servertest.Send(t, conn, command+"\r\n")
			if got, _ := replies.ReadString('\n'); !strings.Contains(got, want) {
				t.Errorf("%.30s: got %q, want %q", command, got, want)
			}
		}

		srv.OK("POST", "/v1/sessions", body("id", 1, large))
		wantReply("SET redis "+large+" NX EX 60", "+OK")
		srv.OK("POST", "/v1/locks/a", body("key", 2, strings.Repeat(large, 2)))

		problem := srv.Problem(429, apierr.CodeTooMuchText, "POST", "/v1/locks/b", body("key", 3, large))
		if detail, _ := problem["detail"].(string); !strings.Contains(detail, "--max-task-memory") {
			t.Errorf("the error does not name the flag: %s", detail)
		}
		srv.Problem(429, apierr.CodeTooMuchText, "POST", "/v1/sessions", body("id", 4, large))
		wantReply("SET other "+large+" NX EX 60", "--max-task-memory")
		wantReply("SET other "+large+" EX 60", "--max-task-memory")
		if got := srv.Metric("refusals_total", "too_much_text"); got != 4 {
			t.Errorf("%v rejections were counted, want 4", got)
		}

		// Retries, renewals and small metadata pass.
		srv.OK("POST", "/v1/sessions", body("id", 1, large))
		srv.OK("POST", "/v1/locks/a", body("key", 2, strings.Repeat(large, 2)))
		wantReply("SET redis "+large+" XX EX 90", "+OK")
		srv.OK("POST", "/v1/locks/c", body("key", 5, small))
	})
}

// laggingBackend serves stale reads from a table of its own, and counts the linearizable reads.
type laggingBackend struct {
	server.Backend
	stale *locktable.Table
	reads atomic.Int32
}

func (b *laggingBackend) ReadStale(read func(*locktable.Table, uint64, time.Duration)) {
	read(b.stale, 0, 0)
}

func (b *laggingBackend) Read(ctx context.Context, read func(*locktable.Table, locktable.Time)) error {
	b.reads.Add(1)
	return b.Backend.Read(ctx, read)
}

func TestOnlyAFullNodeConfirmsItsTaskMemoryWithARead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, withMaxTaskMemory(1))
		claim := `{"ttl":60,"key":"` + servertest.Key(1) + `"}`
		srv.OK("POST", "/v1/tasks/a", claim)
		follower := &laggingBackend{Backend: srv.Backend, stale: locktable.New(locktable.DefaultSettings())}
		srv.UseBackend(follower)

		srv.OK("POST", "/v1/tasks/a", claim)
		if got := follower.reads.Load(); got != 0 {
			t.Errorf("a claim below the limit took %d reads, want none", got)
		}

		// The follower is now full, and has still not applied the claim that the client retries.
		fill := &command.Acquire{Name: "text", Key: servertest.Key(2), Ttl: int64(time.Minute)}
		follower.stale.Apply(0, []*command.Command{command.FromAcquire(fill)})
		srv.OK("POST", "/v1/tasks/a", claim)
		if got := follower.reads.Load(); got != 1 {
			t.Errorf("a claim at the limit took %d reads, want 1", got)
		}
	})
}
