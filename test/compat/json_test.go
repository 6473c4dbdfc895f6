//go:build linux && compat

package compat

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// jsonCommands run in order against one server. $A to $E are lock keys, $DIR is a directory,
// and $TOKEN is the last fencing token that was printed. Some commands are meant to fail, and
// print the server's problem document.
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
break gpu --reason stuck --yes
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
task settle nightly done --token $TOKEN
task forget migrate
cluster status
cluster wait
cluster certs $DIR/certs n1 n2
backup $DIR/backup
restore $DIR/backup --data-dir $DIR/restored
bench pairs --duration 200ms --connections 1 --warm-up 0
token create web --allow lock:web/* --max-locks 10
token ls
token show web
token change web --allow lock:*
token rotate web
token end-sessions web
token apply $DIR/tokens.yaml
token revoke web
`

func TestCLIKeepsJSONFields(t *testing.T) {
	requireSuperset(t, 980, jsonSurface)
}

// jsonSurface lists the exit code of each of jsonCommands, and the fields that it prints with --json.
func jsonSurface(t *testing.T, tr tree) surface {
	const apiKey = "compatibility-api-key-0123456789abcdef"
	addresses, dir := harness.FreeAddresses(2), t.TempDir()
	tr.serve(t, addresses[0], "--api-key", apiKey, "--name", "n1", "--cluster-listen", addresses[1], "--cluster", "n1="+addresses[1])
	if err := os.WriteFile(dir+"/tokens.yaml", []byte("tokens:\n  - {name: ci, rights: ['task:*']}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	variables := map[string]string{"DIR": dir}
	variable := func(name string) string { return cmp.Or(variables[name], strings.Repeat(name, harness.KeyLength)) }
	s := surface{}
	for command := range strings.SplitSeq(strings.TrimSpace(jsonCommands), "\n") {
		cmd := exec.Command(tr.binary, strings.Fields(os.Expand(command, variable)+" --json")...)
		cmd.Env = append(os.Environ(), "DOUBLEDUTCH_SERVER="+addresses[0], "DOUBLEDUTCH_API_KEY="+apiKey)
		var stderr strings.Builder
		cmd.Stderr = &stderr
		out, err := cmd.Output()
		var value any
		if json.Unmarshal(out, &value) != nil {
			t.Errorf("%s %s printed no JSON: %v\n%s%s", tr.binary, command, err, out, &stderr)
			continue
		}
		if object, _ := value.(map[string]any); object["token"] != nil {
			variables["TOKEN"] = fmt.Sprint(object["token"])
		}
		s.add("%s exits with %d", command, cmd.ProcessState.ExitCode())
		s.addJSON(command+": ", value)
	}
	return s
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
