package cli_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/doubledutch-lock/doubledutch/test/harness"
)

// ciJobs runs the jobs that docs/operate/oidc.md has for GitHub and GitLab as these do, with tokens of our own.
func (r *server) ciJobs(server []string, token func() string) {
	r.t.Helper()
	for _, tool := range []string{"bash", "curl", "jq"} {
		if _, err := exec.LookPath(tool); err != nil {
			r.t.Log("without " + tool)
			return
		}
	}
	dir := r.t.TempDir()
	for name, script := range map[string]string{
		"doubledutch": runMainVariable + "=1 exec '" + os.Args[0] + "' \"$@\"",
		"deploy.sh":   "doubledutch acquire web/deploy || echo deployed", // since the job has the lock
	} {
		if err := harness.WriteProgram(filepath.Join(dir, name), "#!/bin/sh\n"+script+"\n"); err != nil {
			r.t.Fatal(err)
		}
	}
	run := func(shell, step string, variables map[string]string) {
		job := exec.Command(shell, "-e", "-c", step)
		job.Dir, job.Env = dir, append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "GORACE=atexit_sleep_ms=0")
		for name, value := range variables {
			job.Env = append(job.Env, name+"="+value)
		}
		job.Env = append(job.Env, server...)
		if out, err := job.CombinedOutput(); err != nil || !strings.Contains(string(out), "deployed\n") {
			r.t.Errorf("the job for %s ended with %v and printed\n%s", shell, err, out)
		}
	}

	github := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		if q.Header.Get("Authorization") != "Bearer job" || q.FormValue("audience") != "doubledutch" {
			w.WriteHeader(http.StatusForbidden)
		}
		_ = json.NewEncoder(w).Encode(map[string]string{"value": token()})
	}))
	defer github.Close()
	var action struct {
		Inputs map[string]input
		Runs   struct {
			Steps []struct {
				Env map[string]string
				Run string
			}
		}
	}
	readYAML(r.t, file(r.t, "../../deploy/github/action.yml"), &action)
	var job struct {
		Steps []struct{ With map[string]string }
	}
	readYAML(r.t, example(r.t, "**GitHub Actions.**"), &job)
	variables := map[string]string{"ACTIONS_ID_TOKEN_REQUEST_TOKEN": "job", "ACTIONS_ID_TOKEN_REQUEST_URL": github.URL + "/?api-version=2.0"}
	step := action.Runs.Steps[0]
	for name, value := range step.Env {
		variables[name] = fill(r.t, value, action.Inputs, job.Steps[1].With)
	}
	run("bash", step.Run, variables)

	head, body, _ := strings.Cut(file(r.t, "../../deploy/gitlab.yml"), "---\n")
	var component struct {
		Spec struct{ Inputs map[string]input }
	}
	readYAML(r.t, head, &component)
	var pipeline struct {
		Include []struct{ Inputs map[string]string }
	}
	readYAML(r.t, example(r.t, "**GitLab CI.**"), &pipeline)
	var jobs map[string]struct {
		Variables map[string]any
		Script    []string
	}
	readYAML(r.t, fill(r.t, body, component.Spec.Inputs, pipeline.Include[0].Inputs), &jobs)
	variables = map[string]string{"DOUBLEDUTCH_API_KEY": token()}
	for name, value := range jobs["deploy"].Variables {
		if long, ok := value.(map[string]any); ok {
			value = long["value"]
		}
		variables[name] = fmt.Sprint(value)
	}
	run("sh", strings.Join(jobs["deploy"].Script, "\n"), variables)
}

// input is one that a step or a job can be given.
type input struct {
	Default  *string
	Required bool
}

// fill puts the values of inputs where a text has their names: as ${{ inputs.x }} or $[[ inputs.x ]].
func fill(t *testing.T, text string, known map[string]input, given map[string]string) string {
	t.Helper()
	for name := range given {
		if _, ok := known[name]; !ok {
			t.Errorf("there is no input %q", name)
		}
	}
	return regexp.MustCompile(`\$(\{\{|\[\[) inputs\.(\w+) (\}\}|\]\])`).ReplaceAllStringFunc(text, func(s string) string {
		name := strings.TrimPrefix(strings.Fields(s)[1], "inputs.")
		value, ok := given[name]
		if !ok && known[name].Default == nil {
			t.Errorf("the input %q has no value", name)
		}
		return cmp.Or(value, *cmp.Or(known[name].Default, new(string)))
	})
}

// example is the first example behind a text in docs/operate/oidc.md.
func example(t *testing.T, behind string) string {
	t.Helper()
	_, rest, _ := strings.Cut(file(t, "../../docs/operate/oidc.md"), behind)
	_, rest, _ = strings.Cut(rest, "```yaml\n")
	text, _, _ := strings.Cut(rest, "```")
	return text
}

func file(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func readYAML(t *testing.T, text string, into any) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(text), into); err != nil {
		t.Fatalf("%v in\n%s", err, text)
	}
}
