package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
	"github.com/doubledutch-lock/doubledutch/internal/cli/tasks"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// taskSituation is a case of test/cases/task-states.json, which the console's tests play too.
type taskSituation struct {
	Task  string
	Steps []struct {
		Post    string
		Body    json.RawMessage
		Headers map[string]string
		Sleep   float64
	}
	State    string
	CLI      string
	ToSettle string `json:"to_settle"`
	Blockers []string
}

// taskConclusions are the fields of a task that a situation specifies.
type taskConclusions struct {
	Name     string
	State    string
	ToSettle struct{ Outcome string } `json:"to_settle"`
	Blockers []struct{ Name string }
}

func TestAPIAndCLIShowTheSameStateOfATask(t *testing.T) {
	var table struct{ Cases []taskSituation }
	text, err := os.ReadFile("../../test/cases/task-states.json")
	if err == nil {
		err = json.Unmarshal(text, &table)
	}
	if err != nil || len(table.Cases) == 0 {
		t.Fatalf("got %d cases: %v", len(table.Cases), err)
	}

	// The commands watch for signals. The runtime's goroutine for that must start outside the bubble.
	_, stopWatching := signal.NotifyContext(t.Context(), os.Interrupt)
	stopWatching()

	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		time.Sleep(300 * time.Millisecond) // so that no scheduled time is just ahead
		for _, situation := range table.Cases {
			situation.play(srv)
		}

		var list struct{ Tasks []taskConclusions }
		getJSON(srv, "/v1/tasks", &list)
		for _, situation := range table.Cases {
			var shown taskConclusions
			getJSON(srv, "/v1/tasks/"+situation.Task, &shown)
			situation.checkAPI(t, "a single read", shown)

			i := slices.IndexFunc(list.Tasks, func(task taskConclusions) bool { return task.Name == situation.Task })
			situation.checkAPI(t, "the list", list.Tasks[i])
			situation.checkCLI(t, srv)
		}
	})
}

func (s *taskSituation) play(srv *servertest.Server) {
	placeholders := strings.NewReplacer()
	for _, step := range s.Steps {
		time.Sleep(time.Duration(step.Sleep * float64(time.Second)))
		if step.Post == "" {
			continue
		}

		var headers []string
		for name, value := range step.Headers {
			headers = append(headers, name, value)
		}
		reply := srv.Do("POST", step.Post, placeholders.Replace(string(step.Body)), headers...)
		if reply.Status > 202 {
			srv.T.Fatalf("%s: got %d %s", step.Post, reply.Status, reply.Body)
		}

		response := reply.JSON(srv.T)
		if key, hasKey := response["key"].(string); hasKey {
			placeholders = strings.NewReplacer("$key", key, `"$token"`, servertest.FencingToken(response))
		}
	}
}

func getJSON(srv *servertest.Server, path string, into any) {
	if err := json.Unmarshal([]byte(srv.Want(200, "*", "GET", path, "").Body), into); err != nil {
		srv.T.Fatal(err)
	}
}

func (s *taskSituation) checkAPI(t *testing.T, source string, task taskConclusions) {
	var blockers []string
	for _, blocker := range task.Blockers {
		blockers = append(blockers, blocker.Name)
	}
	if task.State != s.State || task.ToSettle.Outcome != s.ToSettle || !slices.Equal(blockers, s.Blockers) {
		t.Errorf("%s: %s has the state %q, %q to settle and the blockers %q; want %q, %q and %q",
			s.Task, source, task.State, task.ToSettle.Outcome, blockers, s.State, s.ToSettle, s.Blockers)
	}
}

func (s *taskSituation) checkCLI(t *testing.T, srv *servertest.Server) {
	var cmd tasks.Cmd
	cmd.Ls.ServerFlags = cmdutil.ServerFlags{Server: srv.URL, Timeout: cmdutil.Duration(time.Minute), Transport: srv.Transport}
	cmd.Ls.Prefix = s.Task
	cmd.Show.ServerFlags = cmd.Ls.ServerFlags
	cmd.Show.Name = cmdutil.Name(s.Task)

	output := func(run func(*cmdutil.Console) error) string {
		var out strings.Builder
		if err := run(&cmdutil.Console{Out: &out, Err: io.Discard}); err != nil {
			t.Fatal(err)
		}
		return out.String()
	}
	listed, shown := output(cmd.Ls.Run), output(cmd.Show.Run)

	status := regexp.QuoteMeta(s.CLI)
	if !regexp.MustCompile(`(?m)^` + s.Task + ` +` + status + `  `).MatchString(listed) {
		t.Errorf("%s: want %q in the list:\n%s", s.Task, s.CLI, listed)
	}

	isShown := regexp.MustCompile(`(?m)^STATUS +`+status+`$`).MatchString(shown) &&
		strings.Contains(shown, "\nTO SETTLE ") == (s.ToSettle != "")
	for _, blocker := range s.Blockers {
		isShown = isShown && strings.Contains(shown, fmt.Sprintf("the lock %q", blocker))
	}
	if !isShown {
		t.Errorf("%s: want %q, %q to settle and the blockers %q in:\n%s", s.Task, s.CLI, s.ToSettle, s.Blockers, shown)
	}
}
