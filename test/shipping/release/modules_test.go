//go:build release

package release_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const (
	module  = "github.com/doubledutch-lock/doubledutch"
	version = "v0.99.0"
)

// shell runs a bash script in dir and returns its standard output.
func shell(t *testing.T, dir string, env []string, script string) string {
	t.Helper()
	cmd := exec.Command("bash", "-euo", "pipefail", "-c", script)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", script, err, out, stderr.String())
	}
	return string(out)
}

// userTest is an application's test that acquires a lock from a ddtest server.
const userTest = `package main

import (
	"testing"

	"` + module + `/client/ddtest"
)

func TestLock(t *testing.T) {
	server := ddtest.Start(t)
	server.Take("reports")
	if holders := server.Holders("reports"); len(holders) != 1 {
		t.Errorf("got the holders %v, want one", holders)
	}
}
`

// After tools/tag, "go install" works, the client can be used without the server's dependencies,
// and an application's tests can start a ddtest server.
func TestTaggedModulesCanBeInstalled(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	repository, program := filepath.Join(dir, "repository"), filepath.Join(dir, "program")
	for _, d := range []string{repository, program} {
		if err := os.Mkdir(d, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	identity := []string{"GIT_AUTHOR_NAME=test", "GIT_AUTHOR_EMAIL=test@localhost", "GIT_COMMITTER_NAME=test", "GIT_COMMITTER_EMAIL=test@localhost"}
	// Copy the working tree, including uncommitted changes.
	shell(t, "../../..", nil, `git ls-files -z --cached --others --exclude-standard | while IFS= read -r -d "" f; do [ ! -e "$f" ] || printf '%s\0' "$f"; done | tar -c --null -T - | tar -x -C `+repository)
	shell(t, repository, identity, "git init -q && git add -A && git commit -qm all")
	before := shell(t, repository, nil, "git rev-parse HEAD")
	shell(t, repository, identity, "tools/tag "+version)
	if after := shell(t, repository, nil, "git rev-parse HEAD && git status --short && git worktree prune -v"); after != before {
		t.Errorf("tools/tag left %s", after)
	}

	cache := strings.TrimSpace(shell(t, ".", nil, "go env GOMODCACHE"))
	proxy := strings.TrimSpace(shell(t, ".", nil, "go env GOPROXY"))
	userEnv := []string{
		"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url.file://" + repository + ".insteadOf", "GIT_CONFIG_VALUE_0=https://" + module,
		"GOPRIVATE=" + module, "GOPROXY=file://" + cache + "/cache/download," + proxy,
		"GOMODCACHE=" + filepath.Join(dir, "cache"), "GOBIN=" + filepath.Join(dir, "bin"), "CGO_ENABLED=0",
		"GOFLAGS=-modcacherw " + os.Getenv("GOFLAGS"), // the Makefile's flags, to reuse what it has compiled
	}
	shell(t, program, userEnv, "go install "+module+"/cmd/doubledutch@latest")
	if out := shell(t, dir, nil, "bin/doubledutch version"); !strings.Contains(out, strings.TrimPrefix(version, "v")) {
		t.Errorf("got version %q, want %s", out, version)
	}

	source := "package main\n\nimport \"" + module + "/client\"\n\nfunc main() { _, _ = client.New(nil) }\n"
	if err := os.WriteFile(filepath.Join(program, "main.go"), []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}
	shell(t, program, userEnv, "go mod init example.org/program && go get "+module+"/client && go mod tidy && go build -o /dev/null .")
	if got, want := shell(t, program, userEnv, "go list -m all"), "example.org/program\n"+module+"/client "+version+"\n"; got != want {
		t.Errorf("a program with the client depends on\n%s", got)
	}

	// raft v1.7.3 does not build with the latest hashicorp/go-metrics and armon/go-metrics, so the
	// application must inherit their versions from our go.mod files.
	if err := os.WriteFile(filepath.Join(program, "main_test.go"), []byte(userTest), 0o600); err != nil {
		t.Fatal(err)
	}
	out := shell(t, program, userEnv, "go get "+module+"/client/ddtest && go mod tidy && go test -vet=off -v .")
	if !strings.Contains(out, "--- PASS: TestLock") {
		t.Errorf("the application's test did not run:\n%s", out)
	}
}
