package server_test

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/server"
)

// BenchmarkOverdueTasks measures a scrape, and the request of "task ls --overdue", with 100 overdue
// jobs. Neither may depend on the number of one-time tasks beside them.
func BenchmarkOverdueTasks(b *testing.B) {
	const jobs = 100
	n, err := node.Open(b.Context(), node.Config{})
	if err != nil {
		b.Fatal(err)
	}
	s, err := server.New(server.Config{Backend: n, Metrics: server.NewMetrics(), Listen: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		b.Fatal(err)
	}
	defer func() {
		if err := errors.Join(s.Shutdown(b.Context()), n.Close()); err != nil {
			b.Error(err)
		}
	}()
	request := func(b *testing.B, method, target string) string {
		w := httptest.NewRecorder()
		if s.ServeHTTP(w, httptest.NewRequest(method, "http://localhost"+target, nil)); w.Code != http.StatusOK {
			b.Fatalf("%s: got %d %s", target, w.Code, w.Body)
		}
		return w.Body.String()
	}
	for i := range jobs {
		request(b, "POST", fmt.Sprintf("/v1/tasks/job-%d?cron=@daily&zone=Europe/Zurich&overdue_after=0.001&ttl=3600", i))
	}
	have := jobs
	for _, tasks := range []int{1000, 1_000_000} {
		addFinishedTasks(b, n, have, tasks)
		have = tasks
		runtime.GC()
		for _, c := range []struct{ name, target, want string }{
			{"scrape", "/metrics", fmt.Sprint("doubledutch_overdue_tasks ", jobs)},
			{"list", "/v1/tasks?only=overdue&limit=1000", `"job-99"`},
		} {
			b.Run(fmt.Sprintf("%s/tasks=%d", c.name, tasks), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					if body := request(b, "GET", c.target); !strings.Contains(body, c.want) {
						b.Fatalf("%s lacks %s", c.target, c.want)
					}
				}
			})
		}
	}
}

// addFinishedTasks adds the one-time tasks with the numbers [from, to).
func addFinishedTasks(b *testing.B, n *node.Node, from, to int) {
	for i := from; i < to; {
		var batch []node.Proposal
		for ; i < to && len(batch) < 500; i++ {
			name, key := fmt.Sprint("once-", i), fmt.Sprintf("%032d", i)
			batch = append(batch,
				node.Proposal{Command: command.FromClaimTask(&command.ClaimTask{Name: name, Key: key, Ttl: int64(time.Hour), Keep: -1})},
				node.Proposal{Command: command.FromFinishTask(&command.FinishTask{Name: name, Key: key})})
		}
		n.ProposeAll(b.Context(), batch)
		if last := batch[len(batch)-1]; last.Err != nil || last.Outcome.Code != locktable.Finished {
			b.Fatalf("task %d: got outcome %d, %v", i, last.Outcome.Code, last.Err)
		}
	}
}
