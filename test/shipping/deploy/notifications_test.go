//go:build linux && release

package deploy

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// notificationTimeout is a deadline that only a missing notification exceeds.
const notificationTimeout = 3 * time.Minute

// A site is a server, and a chat that its notifications go to.
type site struct {
	*testing.T
	dir, address, webhook string
	env                   []string
	server                *harness.Process
	messages              chan string
	unclaimed             []string // messages that no call of expect has matched
}

// newSite starts a site. env is added to the environment of the server and of every command.
func newSite(t *testing.T, env ...string) *site {
	s := &site{T: t, env: env, dir: t.TempDir(), address: harness.FreeAddresses(1)[0], messages: make(chan string, 100)}
	chat := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var message struct {
			Text        string
			Attachments []struct{ Title, Text string }
		}
		if err := json.NewDecoder(r.Body).Decode(&message); err != nil {
			t.Errorf("the chat received a malformed message: %v", err)
		}
		s.messages <- fmt.Sprint(message.Text, message.Attachments)
		_, _ = w.Write([]byte("ok"))
	}))
	t.Cleanup(chat.Close)
	s.webhook = chat.URL

	serve := harness.ServeCommand(program, "--listen", s.address)
	serve.Env = s.environment()
	s.server = harness.StartServer(t, serve).Process
	return s
}

func (s *site) environment() []string {
	return append([]string{"PATH=" + filepath.Dir(program) + ":" + os.Getenv("PATH"), "DOUBLEDUTCH_SERVER=http://" + s.address, "WEBHOOK_URL=" + s.webhook}, s.env...)
}

func (s *site) background(argv ...string) *harness.Process {
	s.Helper()
	p, _ := harness.Background(s.T, harness.Command{Argv: argv, Env: s.environment()})
	return p
}

func (s *site) command(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(s.Context(), program, args...)
	cmd.Env = s.environment()
	return cmd
}

func (s *site) doubledutch(code int, args ...string) {
	s.Helper()
	cmd := s.command(args...)
	if out, err := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != code {
		s.Fatalf("%v: got %v, want exit code %d:\n%s", args, err, code, out)
	}
}

// expect waits for a message that contains all the phrases.
func (s *site) expect(phrases ...string) {
	s.Helper()
	matches := func(message string) bool {
		return !slices.ContainsFunc(phrases, func(phrase string) bool { return !strings.Contains(message, phrase) })
	}
	for timeout := time.After(notificationTimeout); ; {
		if i := slices.IndexFunc(s.unclaimed, matches); i >= 0 {
			s.unclaimed = slices.Delete(s.unclaimed, i, i+1)
			return
		}
		select {
		case message := <-s.messages:
			s.unclaimed = append(s.unclaimed, message)
		case <-timeout:
			s.Fatalf("no message with %q among %q", phrases, s.unclaimed)
		}
	}
}

func (s *site) write(name, text string) string {
	s.Helper()
	path := filepath.Join(s.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		s.Fatal(err)
	}
	return path
}

var delays = regexp.MustCompile(`(?m)^( +(?:for|group_wait|group_interval)): \w+$`)

// withoutDelays returns a file of deploy/monitoring in which every delay is a second.
func (s *site) withoutDelays(name string) string {
	s.Helper()
	text, err := os.ReadFile(filepath.Join(root, "deploy/monitoring", name))
	if err != nil {
		s.Fatal(err)
	}
	return delays.ReplaceAllString(string(text), "$1: 1s")
}

// breakJobs leaves one job overdue, and a task failed whose name would be a mention in a chat.
func (s *site) breakJobs() {
	s.doubledutch(1, "run", "--once", "nightly", "--every", "3650d", "--overdue-after", "1ms", "--", "false")
	s.doubledutch(1, "run", "--once", "<!channel>", "--max-attempts", "1", "--", "false")
}

// failWithMarkdown fails a task whose name would be two mentions and an image in Mattermost. It returns
// the name as the chat must receive it.
func (s *site) failWithMarkdown() (disarmed string) {
	s.doubledutch(1, "run", "--once", "@all _@here_ ![log](https://example.com/a.png)", "--max-attempts", "1", "--", "false")
	return "@\u200ball _@\u200bhere_ ![log]\u200b(https://example.com/a.png)"
}

func TestNotificationsWithAlertmanager(t *testing.T) {
	t.Parallel()
	prometheus, alertmanager := prereq.Tool(t, "prometheus"), prereq.Tool(t, "prometheus-alertmanager")
	s, addresses := newSite(t), harness.FreeAddresses(2)
	routes := strings.Replace(s.withoutDelays("alertmanager.yaml"), "/etc/prometheus/chat-webhook-url", s.write("url", s.webhook+"\n"), 1)
	s.background(alertmanager, "--config.file", s.write("alertmanager.yaml", routes), "--storage.path", filepath.Join(s.dir, "alerts"),
		"--web.listen-address", addresses[0], "--cluster.listen-address=")
	config := fmt.Sprintf(`global: {scrape_interval: 2s, evaluation_interval: 2s}
rule_files: [%q]
scrape_configs: [{job_name: doubledutch, static_configs: [{targets: [%q]}]}]
alerting: {alertmanagers: [{static_configs: [{targets: [%q]}]}]}
`, s.write("alerts.yaml", s.withoutDelays("alerts.yaml")), s.address, addresses[0])
	s.background(prometheus, "--config.file", s.write("prometheus.yaml", config), "--storage.tsdb.path", filepath.Join(s.dir, "series"),
		"--web.listen-address", addresses[1], "--rules.alert.resend-delay", "2s")

	s.breakJobs()
	s.expect("firing: DoubleDutchTaskOverdue", "The job nightly has not succeeded in time", "doubledutch task show")
	s.expect("firing: DoubleDutchTaskFailed", "The task &lt;!channel&gt; has failed")
	s.expect("firing: DoubleDutchTaskFailed", "The task "+s.failWithMarkdown()+" has failed")
	s.doubledutch(0, "task", "forget", "nightly")
	s.expect("resolved: DoubleDutchTaskOverdue", "nightly")
}

// A real notice takes five minutes, so a script plays the part of "doubledutch findings --watch".
func TestScriptPostsAJobWithoutAReplicaButNotItsEnd(t *testing.T) {
	t.Parallel()
	prereq.Tool(t, "curl")
	prereq.Tool(t, "jq")
	s := newSite(t)
	watcher := s.write("doubledutch", `#!/bin/sh
echo '{"event":"new","severity":"notice","kind":"task_paused","title":"Task paused","names":["a"]}'
echo '{"event":"cleared","severity":"notice","kind":"task_no_replica","title":"Task without replica","names":["b"]}'
echo '{"event":"new","severity":"notice","kind":"task_no_replica","title":"Task without replica","names":["c"]}'
`)
	if err := os.Chmod(watcher, 0o700); err != nil {
		t.Fatal(err)
	}

	s.env = []string{"PATH=" + s.dir + ":" + os.Getenv("PATH")}
	s.background(filepath.Join(root, "deploy/monitoring/notify.sh"))

	s.expect("new: Task without replica: c\n")
	if len(s.unclaimed) > 0 {
		t.Errorf("the script has also posted %q", s.unclaimed)
	}
}

func TestNotificationsWithoutPrometheus(t *testing.T) {
	t.Parallel()
	prereq.Tool(t, "curl")
	prereq.Tool(t, "jq")
	s := newSite(t)
	s.background(filepath.Join(root, "deploy/monitoring/notify.sh"), "--timeout", "3s", "--repeat", "5s")

	s.breakJobs()
	s.expect("new: Task overdue: nightly\n")
	s.expect("new: Task failed: &lt;!channel&gt;\n")
	s.expect("new: Task failed: " + s.failWithMarkdown() + "\n")
	s.doubledutch(1, "run", "--once", "backup", "--keep-output", "--", "sh", "-c", "echo started; echo '`@all` <!here> disk full'; false")
	s.expect("new: Task attempt failed: backup\n", "Last output: `'@\u200ball' &lt;!here&gt; disk full`\n")
	s.expect("ongoing: Task attempt failed: backup\n", "disk full")
	s.doubledutch(0, "task", "forget", "nightly")
	s.expect("cleared: Task overdue: nightly")
	s.server.KillAll()
	s.expect("new: Server unavailable", s.address)
}
