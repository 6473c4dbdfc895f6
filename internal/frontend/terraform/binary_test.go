//go:build unix

package terraform_test

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// The tests in this file run the real OpenTofu or Terraform, with a configuration that needs no provider.

const configuration = `
terraform {
  backend "http" {}
}
variable "gate" {}
resource "terraform_data" "work" {
  triggers_replace = timestamp()
  provisioner "local-exec" {
    command = "cat '${var.gate}'"
  }
}
`

// startStateStore starts an in-memory HTTP state store that requires a password and has no locking.
func startStateStore(t *testing.T, password string) *httptest.Server {
	var mu sync.Mutex
	var state []byte
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		if _, got, _ := r.BasicAuth(); got != password {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		switch {
		case r.Method == http.MethodPost:
			state, _ = io.ReadAll(r.Body)
		case state == nil:
			w.WriteHeader(http.StatusNotFound)
		default:
			_, _ = w.Write(state)
		}
	}))
	t.Cleanup(s.Close)
	return s
}

// A project is a Terraform working directory.
type project struct {
	*fixture
	program, dir string
	env          []string
}

// findTerraform returns the path of OpenTofu or Terraform. Debian has neither.
func findTerraform(t *testing.T) string {
	t.Helper()
	for _, name := range []string{harness.InRepository("bin/opentofu/bin/tofu"), "tofu", "terraform"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	t.Skip(`neither tofu nor terraform is installed; with micromamba, "tools/install protocol-clients" installs OpenTofu`)
	return ""
}

func openProject(t *testing.T, password string) *project {
	t.Helper()
	if testing.Short() {
		t.Skip("runs the real Terraform")
	}
	program := findTerraform(t)
	p := &project{fixture: start(t, password), program: program, dir: t.TempDir()}
	for name, text := range map[string]string{"main.tf": configuration, "settings": ""} {
		if err := os.WriteFile(filepath.Join(p.dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	p.env = []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + p.dir, "TF_CLI_CONFIG_FILE=" + filepath.Join(p.dir, "settings"), "TF_IN_AUTOMATION=1",
		"CHECKPOINT_DISABLE=1", // disable Terraform's update check
		"TF_HTTP_ADDRESS=" + startStateStore(t, password).URL, "TF_HTTP_USERNAME=ci", "TF_HTTP_PASSWORD=" + password,
	}
	if out, err := p.run("init", "-input=false"); err != nil {
		t.Fatal(err, out)
	}
	return p
}

// sendsIDInForceUnlock reports whether the program is OpenTofu, whose force-unlock names the lease.
func (p *project) sendsIDInForceUnlock() bool { return filepath.Base(p.program) == "tofu" }

// findInManual returns the submatches of pattern, which must match n lines of the manual's page.
func (p *project) findInManual(n int, pattern string) [][]string {
	p.t.Helper()
	page, err := os.ReadFile("../../../docs/migrate/terraform.md")
	if err != nil {
		p.t.Fatal(err)
	}
	lines := regexp.MustCompile("(?m)^"+pattern+"$").FindAllStringSubmatch(string(page), -1)
	if len(lines) != n {
		p.t.Fatalf("%d lines of the manual match %s, want %d", len(lines), pattern, n)
	}
	return lines
}

// useDocumentedEnv sets the two environment variables from the manual, pointing at the test server.
func (p *project) useDocumentedEnv() {
	p.t.Helper()
	for _, l := range p.findInManual(2, `export (TF_HTTP_\w+)='http://127\.0\.0\.1:7333/terraform/(.*)'`) {
		p.env = append(p.env, l[1]+"="+p.url+l[2])
	}
}

func (p *project) command(out io.Writer, args ...string) *exec.Cmd {
	cmd := exec.Command(p.program, append(args, "-no-color")...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = p.dir, p.env, out, out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return cmd
}

func (p *project) run(args ...string) (string, error) {
	var out bytes.Buffer
	err := p.command(&out, args...).Run()
	return out.String(), err
}

// apply runs terraform apply to completion.
func (p *project) apply(more ...string) (string, error) {
	return p.run(append([]string{"apply", "-auto-approve", "-input=false", "-var=gate=/dev/null"}, more...)...)
}

// A slowApply is a terraform apply that holds the lock and blocks until finish is called.
type slowApply struct {
	*exec.Cmd
	out  bytes.Buffer
	gate *os.File // a FIFO that the run reads until EOF
}

func (p *project) slowApply() *slowApply {
	p.t.Helper()
	a, gate := &slowApply{}, filepath.Join(p.t.TempDir(), "gate")
	if err := syscall.Mkfifo(gate, 0o600); err != nil {
		p.t.Fatal(err)
	}
	a.Cmd = p.command(&a.out, "apply", "-auto-approve", "-input=false", "-var=gate="+gate)
	if err := a.Start(); err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { _ = syscall.Kill(-a.Process.Pid, syscall.SIGKILL) })
	// Wait until the run is working. A holder in the lock table is not enough, because the server
	// rolls back a grant whose client dies before it gets the response.
	p.Await("the run to start working", func(*locktable.Table) bool {
		var err error
		// fails until the run opens it
		a.gate, err = os.OpenFile(gate, os.O_WRONLY|syscall.O_NONBLOCK, 0)
		return err == nil
	})
	p.t.Cleanup(func() { _ = a.gate.Close() })
	return a
}

// finish unblocks the run and waits for it to exit.
func (a *slowApply) finish() error { return errors.Join(a.gate.Close(), a.Wait()) }

var lockedID = regexp.MustCompile(`HTTP remote state already locked:\s+ID=([0-9a-f-]{36})`)

// applyWhileLocked checks that terraform apply fails on a held lock, and returns the ID that it
// prints.
func (p *project) applyWhileLocked() string {
	p.t.Helper()
	out, err := p.apply()
	id := lockedID.FindStringSubmatch(out)
	if err == nil || id == nil {
		p.t.Fatalf("apply on a held lock: got %v, %s, want a lock error", err, out)
	}
	if l := p.lock("prod"); !strings.Contains(l.Holders[0].Metadata, id[1]) {
		p.t.Errorf("Terraform printed ID %s, but the holder is %+v", id[1], l.Holders[0])
	}
	return id[1]
}

func TestConcurrentRunsAreSerialized(t *testing.T) {
	p := openProject(t, "open sesame")
	p.useDocumentedEnv()
	first := p.slowApply()
	p.applyWhileLocked()
	waiting := make(chan error, 1)
	go func() {
		out, err := p.apply("-lock-timeout=60s")
		if err != nil {
			err = errors.Join(err, errors.New(out))
		}
		waiting <- err
	}()
	if err := first.finish(); err != nil {
		t.Errorf("the first run: %v, %s", err, first.out.String())
	}
	if err := <-waiting; err != nil {
		t.Errorf("the run with -lock-timeout: %v", err)
	}
	if l := p.lock("prod"); l.NumHolders != 0 {
		t.Error("the lock is still held")
	}
}

func TestForceUnlockAfterKilledRun(t *testing.T) {
	p := openProject(t, "")
	p.useDocumentedEnv()
	killed := p.slowApply()
	if err := syscall.Kill(-killed.Process.Pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	_ = killed.Wait()
	id := p.applyWhileLocked()
	if !p.sendsIDInForceUnlock() {
		if out, err := p.run("force-unlock", "-force", id); err == nil || !strings.Contains(out, "409") {
			t.Errorf("force-unlock without ?force=true: %v, %s", err, out)
		}
		p.env = append(p.env, "TF_HTTP_UNLOCK_ADDRESS="+p.url+"prod?force=true")
	}
	if out, err := p.run("force-unlock", "-force", id); err != nil {
		t.Errorf("force-unlock: %v, %s", err, out)
	}
	if out, err := p.apply(); err != nil {
		t.Errorf("after force-unlock: %v, %s", err, out)
	}
}

// unlockThrough sends unlocks to a proxy, which passes each to handle together with a function that
// forwards it. Terraform retries as often as the manual advises, but without pauses.
func (p *project) unlockThrough(query string, handle func(forward func() int) (status int)) {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(handle(func() int {
			response := httptest.NewRecorder()
			p.Server.Server.ServeHTTP(response, r)
			return response.Code
		}))
	}))
	p.t.Cleanup(proxy.Close)
	p.env = append(p.env, "TF_HTTP_UNLOCK_ADDRESS="+proxy.URL+"/terraform/prod"+query, "TF_HTTP_RETRY_WAIT_MIN=0", "TF_HTTP_RETRY_WAIT_MAX=0",
		p.findInManual(1, `export (TF_HTTP_RETRY_MAX=\d+)`)[0][1])
}

func TestDocumentedRetriesOutlastAnOutage(t *testing.T) {
	const failures = 8 // with Terraform's pauses of 1, 2, 4, 8, 16 and then 30 seconds, two minutes
	p := openProject(t, "")
	p.useDocumentedEnv()
	var attempts atomic.Int32
	p.unlockThrough("", func(forward func() int) int {
		if attempts.Add(1) <= failures {
			return http.StatusServiceUnavailable
		}
		return forward()
	})
	if out, err := p.apply(); err != nil || p.lock("prod").NumHolders != 0 {
		t.Errorf("got the error %v, or the lock is still held\n%s", err, out)
	}
}

func TestDocumentedForceUnlockSparesTheNextRun(t *testing.T) {
	p := openProject(t, "")
	if p.sendsIDInForceUnlock() {
		t.Skip("only Terraform needs the documented command")
	}
	p.useDocumentedEnv()
	p.Acquire("prod")
	var attempts atomic.Int32
	p.unlockThrough("?force=true", func(forward func() int) int {
		status := forward()
		if attempts.Add(1) > 1 {
			return status
		}
		p.want(200, "LOCK", "prod", one) // the next run
		return http.StatusBadGateway     // the response was lost
	})
	p.env = append(p.env, p.findInManual(1, `(TF_HTTP_RETRY_MAX=\d+) .*force=true.* force-unlock ID`)[0][1])
	out, _ := p.run("force-unlock", "-force", "ID")
	if attempts.Load() != 1 || p.lock("prod").NumHolders != 1 {
		t.Errorf("got %d attempts, want one, and the next run to keep its lock\n%s", attempts.Load(), out)
	}
}

// If the lease expires during a run, the run reports an error, because another run may have
// overlapped it.
func TestRunFailsIfLeaseExpires(t *testing.T) {
	p := openProject(t, "")
	p.env = append(p.env, "TF_HTTP_LOCK_ADDRESS="+p.url+"prod?ttl=3s", "TF_HTTP_UNLOCK_ADDRESS="+p.url+"prod")
	slow := p.slowApply()
	p.Await("the lease to expire", func(t *locktable.Table) bool { return t.Stats().Holders == 0 })
	if err := slow.finish(); err == nil || !strings.Contains(slow.out.String(), "404") {
		t.Errorf("%v, %s", err, slow.out.String())
	}
}

// The server rejects a password that is only valid for the state store. The auth query parameter
// takes precedence over the password.
func TestWrongPassword(t *testing.T) {
	p := openProject(t, "open sesame")
	store := startStateStore(t, "another")
	p.env = append(p.env, "TF_HTTP_ADDRESS="+store.URL, "TF_HTTP_PASSWORD=another", "TF_HTTP_LOCK_ADDRESS="+p.url+"prod", "TF_HTTP_UNLOCK_ADDRESS="+p.url+"prod?auth=open+sesame")
	if out, err := p.apply(); err == nil || !strings.Contains(out, "requires auth") {
		t.Errorf("with a wrong password: %v, %s", err, out)
	}
	p.env = append(p.env, "TF_HTTP_LOCK_ADDRESS="+p.url+"prod?auth=open+sesame")
	if out, err := p.apply(); err != nil {
		t.Errorf("with the key in the address: %v, %s", err, out)
	}
}
