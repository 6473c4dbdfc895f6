//go:build linux && clients

package protocols

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/document"
)

var applies = flag.Int("terraform.applies", 10, "how many times TestTerraformOverHTTPS applies a change")

const terraformConfiguration = `
terraform {
  backend "http" {}
}
variable "run" {}
resource "terraform_data" "run" { input = var.run }
`

// Over HTTPS, Terraform uses HTTP/2, and cancels the stream as soon as it has read the status.
func TestTerraformOverHTTPS(t *testing.T) {
	binary := findTerraform(t)
	c := startSecureCluster(t, 0)
	leader, follower := c.roles()
	isHeld := func() bool { return strings.Contains(c.get(leader, "/v1/locks/app%2Fstate"), `"held":true`) }
	store := httptest.NewServer(&stateStore{onWrite: func() {
		if !isHeld() {
			t.Error("the state was written without the lock")
		}
	}})
	defer store.Close()

	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "main.tf"), []byte(terraformConfiguration), 0o600); err != nil {
		t.Fatal(err)
	}
	ca, err := os.ReadFile(c.caFile)
	if err != nil {
		t.Fatal(err)
	}
	address := "https://" + addressOf(follower.host, "HTTP") + "/terraform/app%2Fstate"
	run := func(args ...string) (string, error) {
		cmd := exec.CommandContext(t.Context(), binary, append(args, "-input=false", "-no-color")...)
		cmd.Dir, cmd.Env = dir, append(document.Environment(), "CHECKPOINT_DISABLE=1", "TF_HTTP_CLIENT_CA_CERTIFICATE_PEM="+string(ca),
			"TF_HTTP_ADDRESS="+store.URL, "TF_HTTP_LOCK_ADDRESS="+address+"?ttl=1h", "TF_HTTP_UNLOCK_ADDRESS="+address,
			"TF_HTTP_USERNAME=ci", "TF_HTTP_PASSWORD="+c.secret)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	if out, err := run("init"); err != nil {
		t.Fatalf("init: %v\n%s", err, out)
	}
	for i := range *applies {
		if out, err := run("apply", "-auto-approve", fmt.Sprint("-var=run=", i)); err != nil || isHeld() {
			t.Fatalf("apply %d: error %v, or the lock is still held\n%s", i, err, out)
		}
	}

	c.cli("acquire", "app/state", "--server", "https://"+addressOf(leader.host, "HTTP"), "--ca-cert", c.caFile)
	if out, err := run("apply", "-auto-approve", "-var=run=blocked"); err == nil || !strings.Contains(out, "already locked") {
		t.Errorf("with the lock held by another client: error %v\n%s", err, out)
	}
}

// findTerraform returns the path of OpenTofu or Terraform. Debian has neither.
func findTerraform(t *testing.T) string {
	t.Helper()
	for _, name := range []string{"../../../bin/opentofu/bin/tofu", "tofu", "terraform"} {
		if path, err := exec.LookPath(name); err == nil {
			path, err = filepath.Abs(path)
			if err != nil {
				t.Fatal(err)
			}
			return path
		}
	}
	t.Skip(`neither tofu nor terraform is installed; with micromamba, "tools/install protocol-clients" installs OpenTofu`)
	return ""
}

// stateStore is a store for Terraform's HTTP backend that has no locking.
type stateStore struct {
	onWrite func()

	mu    sync.Mutex
	state []byte
}

func (s *stateStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.Method == http.MethodGet {
		_, _ = w.Write(s.state)
		return
	}
	s.onWrite()
	s.state, _ = io.ReadAll(r.Body)
}
