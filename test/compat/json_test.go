//go:build linux && compat

package compat

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// jsonCommands run in order against one server. $A to $F are lock keys, $DIR is a directory, $PEER
// is the address of a second node that waits to be added, and $TOKEN is the last fencing token that
// was printed. Some commands are meant to fail, and print the server's problem document.
const jsonCommands = `
version
ping
acquire db --key $A --ttl 10m --metadata reason
acquire db
acquire gpu,scene --slots gpu=4 --take gpu=2 --key $B --ttl 10m
acquire --any phone/a,phone/b --ttl 10m
acquire --tree tenants/ --ttl 10m
acquire tenants/42
renew db $A
verify db 1
ask db --reason urgent
show db
show gpu
show tenants/42
leader db
leader gpu
ls
handover db --key $A --to nobody
release db $A
break gpu --reason stuck --yes --now
history db
limit set llm 100 --per 1h
acquire llm --take 10 --key $C
release llm $C --used 5
show llm
limit ls
limit reset llm
limit rm llm
task claim migrate --key $D --ttl 10m --revision 7
task renew migrate $D --progress half
task show migrate
task complete migrate $D --result done
task claim migrate --revision 7
task claim nightly --key $E --every 24h --max-attempts 1
task fail nightly $E --error broken
task ls
findings
task settle nightly done --token $TOKEN
task pause nightly --for 1h --reason upgrade
task resume nightly
task trigger nightly
task history nightly
task forget migrate
task claim hung --ttl 10m
task stop hung --reason stuck --yes --now
cluster status
cluster wait
cluster certs $DIR/certs n1 n2
backup $DIR/backup
restore $DIR/backup --data-dir $DIR/restored
bench pairs --duration 200ms --connections 1 --warm-up 0
bench handoff --duration 200ms --connections 2 --warm-up 0
bench hold --duration 200ms --connections 1 --locks 10 --rate 100
bench wait --duration 200ms --connections 2
token create web --allow lock:web/* --max-locks 10
token ls
token show web
token change web --allow lock:*
token rotate web
token end-sessions web
token apply $DIR/tokens.yaml
token revoke web
cluster add n2 $PEER
cluster promote n2
cluster wait --members 2
cluster transfer n2
cluster transfer n1
cluster remove n2
`

func TestCLIKeepsJSONFields(t *testing.T) {
	requireSuperset(t, 1900, jsonSurface)
}

// jsonSurface lists the exit code of each command, the fields that it prints with --json, and the
// fields that it leaves in the audit log.
func jsonSurface(t *testing.T, tr tree) surface {
	r := startJSONRun(t, tr)
	r.runStreams()
	for command := range strings.SplitSeq(strings.TrimSpace(jsonCommands), "\n") {
		r.run(command)
	}
	r.addAuditLog()

	// A new command cannot be compared until it has been released.
	if tr == previous {
		r.requireEveryCommand()
	}
	return r.facts
}

// A jsonRun runs the CLI of a tree against that tree's server, and collects the facts.
type jsonRun struct {
	t         *testing.T
	tree      tree
	server    *node
	variables map[string]string
	succeeded []string // the command lines that have printed a result, and not only an error
	facts     surface
}

func startJSONRun(t *testing.T, tr tree) *jsonRun {
	const apiKey = "compatibility-api-key-0123456789abcdef"
	addresses, dir := harness.FreeAddresses(4), t.TempDir()
	if err := os.WriteFile(dir+"/tokens.yaml", []byte("tokens:\n  - {name: ci, rights: ['task:*']}\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	first := newClusterAt(t, addresses[:1], addresses[1:2])[0]
	first.apiKey = apiKey
	first.flags = append(first.flags, "--api-key", apiKey, "--audit-log", dir+"/audit")
	second := newNode(t, "n2", addresses[2])
	second.flags = []string{"--name", "n2", "--cluster-listen", addresses[3], "--join", "wait", "--api-key", apiKey}
	group{first, second}.start(t, tr)
	group{first}.awaitReady(t)

	variables := map[string]string{"DIR": dir, "PEER": addresses[3]}
	return &jsonRun{t: t, tree: tr, server: first, variables: variables, facts: surface{}}
}

// expand returns the command line for a command of jsonCommands.
func (r *jsonRun) expand(command string) harness.Command {
	variable := func(name string) string { return cmp.Or(r.variables[name], strings.Repeat(name, harness.KeyLength)) }
	return harness.Command{
		Argv: slices.Concat([]string{r.tree.binary}, strings.Fields(os.Expand(command, variable)), []string{"--json"}),
		Env:  []string{"DOUBLEDUTCH_SERVER=http://" + r.server.address, "DOUBLEDUTCH_API_KEY=" + r.server.apiKey},
	}
}

// run runs a command to its end.
func (r *jsonRun) run(command string) {
	line := r.expand(command)
	cmd := exec.Command(line.Argv[0], line.Argv[1:]...)
	cmd.Env = append(os.Environ(), line.Env...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, _ := cmd.Output() // the exit code is one of the facts

	r.facts.add("%s exits with %d", command, cmd.ProcessState.ExitCode())
	r.addOutput(command, string(out), stderr.String())
}

// start starts a command that keeps running. The result waits for its first JSON value, and calls
// provoke between its checks.
func (r *jsonRun) start(command string) (await func(provoke func())) {
	var stdout, stderr harness.Output
	line := r.expand(command)
	line.Stdout, line.Stderr = &stdout, &stderr
	process, err := harness.Start(line)
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(process.KillAll)

	return func(provoke func()) {
		eventually(r.t, func() error {
			var first json.RawMessage
			err := json.NewDecoder(strings.NewReader(stdout.String())).Decode(&first)
			if err != nil && !process.IsGone() {
				provoke()
				return fmt.Errorf("%s: %w\n%s%s", command, err, &stdout, &stderr)
			}
			r.addOutput(command, string(first), stderr.String())
			return nil
		})
	}
}

// runStreams runs the commands that keep running, and a handover, which needs one as its waiter.
func (r *jsonRun) runStreams() {
	requests := &inventory{t: r.t, via: r.server}
	nothing := func() {}

	// A watch does not say when it has started, so the events go on until it has printed one.
	r.start("watch --prefix seen-")(func() { requests.acquire("/v1/locks/seen-"+harness.NewKey(), nil) })

	requests.runTask("/v1/tasks/broken", fields{"max_attempts": 1}, "fail")
	r.start("findings --watch --for 0")(nothing)

	r.run("acquire relay --key $F --ttl 10m")
	awaitElection := r.start("elect relay --owner bob --value address")
	eventually(r.t, func() error {
		var lock struct{ Queue []any }
		if r.server.get(r.t, "/v1/locks/relay", &lock); len(lock.Queue) == 0 {
			return errors.New("the candidate is not queued")
		}
		return nil
	})
	r.run("handover relay --key $F --to bob")
	awaitElection(nothing)
}

func (r *jsonRun) addOutput(command, stdout, stderr string) {
	var value any
	if err := json.Unmarshal([]byte(stdout), &value); err != nil {
		r.t.Errorf("%s %s printed no JSON: %v\n%s%s", r.tree.binary, command, err, stdout, stderr)
		return
	}

	object, _ := value.(fields)
	if object["token"] != nil {
		r.variables["TOKEN"] = fmt.Sprintf("%.0f", object["token"])
	}
	if isProblem := object["code"] != nil && object["title"] != nil; !isProblem {
		r.succeeded = append(r.succeeded, command)
	}
	r.facts.addJSON(command+": ", value)
}

func (r *jsonRun) addAuditLog() {
	text, err := os.ReadFile(filepath.Join(r.variables["DIR"], "audit"))
	if err != nil || len(text) == 0 {
		r.t.Fatalf("the audit log is empty: %v", err)
	}
	for line := range strings.Lines(string(text)) {
		var entry fields
		if err := json.Unmarshal([]byte(line), &entry); err != nil {
			r.t.Fatalf("the audit log has %q: %v", line, err)
		}
		r.facts.addJSON(fmt.Sprintf("audit log, %s %s: ", entry["action"], entry["outcome"]), entry)
	}
}

// requireEveryCommand fails for each command with --json whose result the run has not seen.
func (r *jsonRun) requireEveryCommand() {
	for _, command := range loadGrammar(r.t, r.tree) {
		hasJSON := slices.ContainsFunc(command.Flags, func(flag cliInput) bool { return flag.Name == "json" })
		hasRun := slices.ContainsFunc(r.succeeded, func(line string) bool { return strings.HasPrefix(line+" ", command.Path+" ") })
		if hasJSON && !hasRun {
			r.t.Errorf("%q has --json, so add a line to jsonCommands in which it succeeds", command.Path)
		}
	}
}

// addJSON adds the path and the type of value, and of everything in it.
func (s surface) addJSON(path string, value any) {
	s[path] = true
	if value != nil {
		s.add("%s has type %T", path, value)
	}
	switch value := value.(type) {
	case map[string]any:
		for field, v := range value {
			s.addJSON(path+"."+field, v)
		}
	case []any:
		for _, v := range value {
			s.addJSON(path+"[]", v)
		}
	}
}
