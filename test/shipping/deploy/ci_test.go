//go:build linux && release

package deploy

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/auth/oidc/issuertest"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// These tests run the GitHub Action and the GitLab component as their runners do, against a server
// that trusts a test OIDC issuer.

type inputs = map[string]string

// A platform turns the inputs of the manual's example, with overrides, into a runner's process.
type platform struct {
	name        string
	scriptInput string
	jobURL      string
	command     func(*ciServer, inputs) harness.Command
}

var (
	gitHub = platform{"GitHub", "run", "https://github.example/acme/web/actions/runs/4711", gitHubStep}
	gitLab = platform{"GitLab", "script", "https://gitlab.example/acme/web/-/jobs/4711", gitLabJob}
)

func TestCIJobs(t *testing.T) {
	for _, p := range []platform{gitHub, gitLab} {
		t.Run(p.name, func(t *testing.T) {
			for _, c := range []struct {
				name, script string
				inputs       inputs
				code         int
				output       string
			}{
				{name: "manual's example", output: "deployed under web/deploy"},
				{name: "holder links to the job", script: "doubledutch show --json web/deploy", output: p.jobURL},
				{name: "failure in a pipeline", script: "false | tee log\necho continued", code: 1},
				{name: "exit code", script: "exit 7", code: 7},
				{name: "bash syntax and quoting", script: "a=(x 'y: \"z\"')\necho \"<${a[1]}>\"", output: `<y: "z">`},
				{name: "name like a flag", inputs: inputs{"lock": "-n"}, output: "deployed under -n"},
				{
					name: "leftover daemon", inputs: inputs{"leftover": "kill"},
					script: "setsid sleep 600 >/dev/null 2>&1 </dev/null &",
				},
			} {
				t.Run(c.name, func(t *testing.T) {
					given := inputs{}
					maps.Copy(given, c.inputs)
					if c.script != "" {
						given[p.scriptInput] = c.script
					}
					job, output := startCIServer(t).start(p, given)
					code, err := job.Exit(hangTimeout)
					if err != nil || code != c.code || !strings.Contains(output.String(), c.output) {
						t.Errorf("got exit code %d (%v), want %d and %q in:\n%s", code, err, c.code, c.output, output)
					}
				})
			}
		})
	}
}

func TestCIJobsSkipOutdatedRevisions(t *testing.T) {
	for _, p := range []platform{gitHub, gitLab} {
		s := startCIServer(t)
		for _, c := range []struct {
			revision string
			deploys  bool
		}{{"7", true}, {"6", false}, {"8", true}} {
			job, output := s.start(p, inputs{"revision": c.revision})
			code, err := job.Exit(hangTimeout)
			if err != nil || code != 0 || strings.Contains(output.String(), "deployed under web/deploy") != c.deploys {
				t.Errorf("%s, revision %s: got exit code %d (%v):\n%s", p.name, c.revision, code, err, output)
			}
			if p.name == gitHub.name && !strings.HasSuffix(mustRead(t, filepath.Join(s.dir, "outputs")), fmt.Sprintf("skipped=%t\n", !c.deploys)) {
				t.Errorf("revision %s: the output does not say whether the script was skipped", c.revision)
			}
		}
		job, output := s.start(p, inputs{"revision": "5", "head-start": "1h", "skipped-exit-code": "75"})
		if code, err := job.Exit(hangTimeout); err != nil || code != 75 {
			t.Errorf("%s: got exit code %d (%v), want the one for a skipped script:\n%s", p.name, code, err, output)
		}
	}
}

// Without the lock, the job would deploy during a freeze.
func TestCIJobWithOnlyTheTaskPermissionFails(t *testing.T) {
	for _, p := range []platform{gitHub, gitLab} {
		s := startCIServer(t)
		s.cli("token", "change", "ci", "--allow", "task:*")
		job, output := s.start(p, inputs{"revision": "1"})
		code, err := job.Exit(hangTimeout)
		if text := output.String(); err != nil || code != 125 || strings.Contains(text, "deployed under") || !strings.Contains(text, "lock:web/deploy") {
			t.Errorf("%s: got exit code %d (%v):\n%s", p.name, code, err, output)
		}
	}
}

func TestCIJobWithHeadStartGoesFirst(t *testing.T) {
	for _, p := range []platform{gitHub, gitLab} {
		s := startCIServer(t)
		key := strings.TrimSpace(s.cli("acquire", "--ttl", "1h", "web/deploy"))
		var jobs []*harness.Process
		for i, given := range []inputs{
			{p.scriptInput: "echo routine >>order"},
			{p.scriptInput: "echo hotfix >>order", "head-start": "1h"},
		} {
			job, _ := s.start(p, given)
			jobs = append(jobs, job)
			harness.Eventually(t, "the job queues", func() bool {
				return strings.Contains(s.cli("show", "web/deploy"), fmt.Sprint(i+1, " waiting"))
			})
		}
		s.cli("release", "web/deploy", key)
		for _, job := range jobs {
			if _, err := job.Exit(hangTimeout); err != nil {
				t.Fatal(err)
			}
		}
		if got := mustRead(t, filepath.Join(s.dir, "order")); got != "hotfix\nroutine\n" {
			t.Errorf("%s: the jobs ran in the order %q", p.name, got)
		}
	}
}

// A user who may push a tag must not get the permissions of the branch with the same name.
func TestManualsAccessTokensAcceptOnlyTheMainBranch(t *testing.T) {
	commands := regexp.MustCompile(`doubledutch (token create .*)\\\n +--issuer \S+(.*)`).FindAllStringSubmatch(mustRead(t, root+"/docs/guides/deployments.md"), -1)
	claimsOf := []func(ref string) map[string]any{
		func(ref string) map[string]any { return map[string]any{"repository": "acme/web", "ref": ref} }, // GitHub
		func(ref string) map[string]any { // GitLab
			return map[string]any{"project_path": "acme/web", "ref": filepath.Base(ref), "ref_path": ref}
		},
	}
	if len(commands) != len(claimsOf) {
		t.Fatalf("got the commands %q, want one for each platform", commands)
	}
	s := startCIServer(t)
	s.cli("token", "revoke", "ci")
	for i, command := range commands {
		s.cli(strings.Fields(strings.ReplaceAll(command[1], "'", "") + " --issuer " + s.issuer.URL + command[2])...)
		for ref, accepted := range map[string]bool{"refs/heads/main": true, "refs/tags/main": false} {
			out, err := exec.Command(program, "run", "web/deploy", "--server", s.url, "--api-key", s.issuer.Sign(t, claimsOf[i](ref)), "--", "true").CombinedOutput()
			if (err == nil) != accepted {
				t.Errorf("%s\nwith %s: got %v: %s", command[0], ref, err, out)
			}
		}
		s.cli("token", "revoke", "web-ci")
	}
}

// To cancel a step, GitHub's runner sends SIGINT to the step's process only.
func TestCancelledGitHubStepGivesUpTheLock(t *testing.T) {
	s := startCIServer(t)
	holder, holderOutput := s.start(gitHub, inputs{"run": "trap 'echo interrupted; exit 1' INT; echo working; while :; do sleep 0.1; done"})
	harness.Eventually(t, "the script starts", func() bool { return strings.Contains(holderOutput.String(), "working\n") })
	waiter, waiterOutput := s.start(gitHub, nil)
	harness.Eventually(t, "the second job queues", func() bool { return strings.Contains(s.cli("show", "web/deploy"), "1 waiting") })

	for _, job := range []*harness.Process{waiter, holder} {
		if err := job.Signal(syscall.SIGINT); err != nil {
			t.Fatal(err)
		}
		if code, err := job.Exit(hangTimeout); err != nil || code == 0 {
			t.Fatalf("a cancelled step ended with %d (%v)", code, err)
		}
	}
	if strings.Contains(waiterOutput.String(), "deployed") || !strings.Contains(holderOutput.String(), "interrupted\n") {
		t.Errorf("waiter:\n%s\nholder:\n%s", waiterOutput, holderOutput)
	}
	s.cli("acquire", "web/deploy")
	harness.Eventually(t, "the OIDC token is removed", func() bool {
		tokens, _ := filepath.Glob(filepath.Join(s.dir, "doubledutch-token*"))
		return len(tokens) == 0
	})
}

type ciServer struct {
	t      *testing.T
	dir    string // the working directory of jobs, and first in their PATH
	url    string
	issuer *issuertest.Issuer
}

const adminKey = "0123456789abcdef0123456789abcdef"

func startCIServer(t *testing.T) *ciServer {
	prereq.Tool(t, "curl")
	prereq.Tool(t, "jq")
	address := harness.FreeAddresses(1)[0]
	s := &ciServer{t, t.TempDir(), "http://" + address, issuertest.New(t)}
	t.Cleanup(s.issuer.Close)

	serve := harness.ServeCommand(program, "--data-dir", t.TempDir(), "--listen", address, "--issuer-ca", s.issuer.CA)
	serve.Env = []string{"DOUBLEDUTCH_API_KEY=" + adminKey}
	harness.StartServer(t, serve)

	err := errors.Join(
		os.Symlink(program, filepath.Join(s.dir, "doubledutch")),
		harness.WriteProgram(filepath.Join(s.dir, "deploy.sh"), "#!/bin/sh\necho \"deployed under $DOUBLEDUTCH_LOCK\"\n"))
	if err != nil {
		t.Fatal(err)
	}
	s.cli("token", "create", "ci", "--allow", "lock:*", "--allow", "task:*", "--issuer", s.issuer.URL, "--claim", "repository=acme/web")
	return s
}

func (s *ciServer) cli(args ...string) string {
	s.t.Helper()
	cmd := exec.Command(program, args...)
	cmd.Env = append(os.Environ(), "DOUBLEDUTCH_SERVER="+s.url, "DOUBLEDUTCH_API_KEY="+adminKey)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		s.t.Fatalf("%v: %v\n%s", args, err, &stderr)
	}
	return string(out)
}

func (s *ciServer) oidcToken() string {
	return s.issuer.Sign(s.t, map[string]any{"repository": "acme/web"})
}

func (s *ciServer) start(p platform, overrides inputs) (*harness.Process, *harness.Output) {
	given := inputs{"server": s.url}
	maps.Copy(given, overrides)
	c, output := p.command(s, given), &harness.Output{}
	c.Argv = append([]string{"env", "--chdir", s.dir, "--default-signal=INT"}, c.Argv...)
	c.Env = append(c.Env, "PATH="+s.dir+":"+os.Getenv("PATH"))
	c.Stdout, c.Stderr = output, output
	job, err := harness.Start(c)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(job.KillAll)
	return job, output
}

func gitHubStep(s *ciServer, overrides inputs) harness.Command {
	tokenService := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer job" || r.FormValue("audience") != "doubledutch" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		_ = json.NewEncoder(w).Encode(map[string]string{"value": s.oidcToken()})
	}))
	s.t.Cleanup(tokenService.Close)

	var action struct {
		Inputs declaredInputs
		Runs   struct {
			Steps []struct {
				Env map[string]string
				Run string
			}
		}
	}
	parseYAML(s.t, mustRead(s.t, root+"/deploy/github/action.yml"), &action)
	var workflow struct {
		Jobs map[string]struct{ Steps []struct{ With inputs } }
	}
	parseYAML(s.t, manualExample(s.t, "## GitHub Actions"), &workflow)
	given := workflow.Jobs["deploy"].Steps[1].With
	maps.Copy(given, overrides)

	for name, input := range action.Inputs {
		if _, ok := given[name]; !ok && input.Default == nil && !input.Required {
			given[name] = ""
		}
	}

	step := action.Runs.Steps[0]
	env := []string{
		"ACTIONS_ID_TOKEN_REQUEST_TOKEN=job", "ACTIONS_ID_TOKEN_REQUEST_URL=" + tokenService.URL + "/?api-version=2.0",
		"GITHUB_SERVER_URL=https://github.example", "GITHUB_REPOSITORY=acme/web", "GITHUB_RUN_ID=4711", "RUNNER_TEMP=" + s.dir,
		"GITHUB_OUTPUT=" + filepath.Join(s.dir, "outputs"),
	}
	for name, value := range step.Env {
		env = append(env, jobVariable(s.t, name, action.Inputs.interpolate(s.t, value, given)))
	}
	return harness.Command{Argv: []string{"bash", "--noprofile", "--norc", "-eo", "pipefail", "-c", step.Run}, Env: env}
}

// gitLabJob parses the component first and interpolates the inputs afterwards, as GitLab does.
func gitLabJob(s *ciServer, overrides inputs) harness.Command {
	var component struct {
		Spec struct{ Inputs declaredInputs }
	}
	var jobs map[string]struct {
		Variables map[string]any
		Script    []string
	}
	parseYAML(s.t, mustRead(s.t, root+"/deploy/gitlab.yml"), &component, &jobs)
	var pipeline struct{ Include []struct{ Inputs inputs } }
	parseYAML(s.t, manualExample(s.t, "## GitLab CI"), &pipeline)
	given := pipeline.Include[0].Inputs
	maps.Copy(given, overrides)

	job := jobs["$[[ inputs.job ]]"]
	env := []string{"DOUBLEDUTCH_API_KEY=" + s.oidcToken(), "CI_JOB_URL=https://gitlab.example/acme/web/-/jobs/4711"}
	for name, value := range job.Variables {
		if long, ok := value.(map[string]any); ok {
			value = long["value"]
		}
		env = append(env, jobVariable(s.t, name, component.Spec.Inputs.interpolate(s.t, value.(string), given)))
	}
	// The job's own shell may be a plain POSIX shell.
	return harness.Command{Argv: []string{"sh", "-e", "-c", strings.Join(job.Script, "\n")}, Env: env}
}

// jobVariable fails if the name could collide with one of the user's environment variables.
func jobVariable(t *testing.T, name, value string) string {
	if !strings.HasPrefix(name, "DOUBLEDUTCH_") && !strings.HasPrefix(name, "WITH_LOCK_") {
		t.Errorf("the environment variable %s has no reserved prefix", name)
	}
	return name + "=" + value
}

type declaredInputs map[string]struct {
	Default  *string
	Required bool // GitHub only; in GitLab, an input without a default is required
}

var inputReference = regexp.MustCompile(`\$(?:\{\{|\[\[) inputs\.([\w-]+) (?:\}\}|\]\])`)

// interpolate replaces ${{ inputs.x }} and $[[ inputs.x ]] in text.
func (d declaredInputs) interpolate(t *testing.T, text string, given inputs) string {
	t.Helper()
	for name := range given {
		if _, ok := d[name]; !ok {
			t.Fatalf("the input %q is not declared", name)
		}
	}
	return inputReference.ReplaceAllStringFunc(text, func(reference string) string {
		name := inputReference.FindStringSubmatch(reference)[1]
		if value, ok := given[name]; ok {
			return value
		}
		if d[name].Default == nil {
			t.Fatalf("the input %q has no value", name)
		}
		return *d[name].Default
	})
}

// manualExample returns the first YAML block under a heading of the CI guide.
func manualExample(t *testing.T, heading string) string {
	t.Helper()
	_, rest, _ := strings.Cut(mustRead(t, root+"/docs/guides/deployments.md"), heading)
	_, rest, _ = strings.Cut(rest, "```yaml\n")
	example, _, _ := strings.Cut(rest, "```")
	return example
}

// parseYAML decodes the documents of a YAML stream with libyaml, which is also GitLab's parser.
func parseYAML(t *testing.T, text string, documents ...any) {
	t.Helper()
	cmd := exec.Command("/usr/bin/python3", "-c",
		"import json, sys, yaml\nfor d in yaml.load_all(sys.stdin, yaml.CSafeLoader): print(json.dumps(d))")
	var stderr bytes.Buffer
	cmd.Stdin, cmd.Stderr = strings.NewReader(text), &stderr
	out, err := cmd.Output()
	decoder := json.NewDecoder(bytes.NewReader(out))
	for _, document := range documents {
		if err == nil {
			err = decoder.Decode(document)
		}
	}
	if err != nil {
		t.Fatalf("%v\n%s\n%s", err, &stderr, text)
	}
}
