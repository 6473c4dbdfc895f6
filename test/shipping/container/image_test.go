//go:build linux && release

package container

import (
	"archive/tar"
	"bytes"
	"context"
	"debug/buildinfo"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/auth/oidc/issuertest"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

const user = 65532

func TestImage(t *testing.T) {
	t.Parallel()
	e := newEngine(t)
	issuer := issuertest.New(t)
	e.build(t, issuer.CA)
	t.Run("contents", e.testContents)
	t.Run("a volume outlives its container", e.testVolumeOutlivesContainer)
	t.Run("temporary storage", e.testTemporaryStorage)
	t.Run("TLS", e.testTLS)
	t.Run("OIDC with a public CA", func(t *testing.T) { e.testOIDC(t, issuer) })
	t.Run("time zones", e.testTimeZones)
	t.Run("another user", e.testAnotherUser)
	t.Run("compose", e.testCompose)
}

// unpack returns the image's files by path, and the contents of the binary.
func (e *engine) unpack(t *testing.T) (files map[string]*tar.Header, program []byte) {
	t.Helper()
	archive := filepath.Join(e.dir, "image.tar")
	e.do(t, "export", "--output="+archive, e.do(t, "create", "doubledutch"))
	f, err := os.Open(archive)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	files = map[string]*tar.Header{}
	for r := tar.NewReader(f); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return files, program
		}
		if err != nil {
			t.Fatal(err)
		}
		name := strings.Trim(h.Name, "./")
		files[name] = h
		if name == "bin/doubledutch" {
			if program, err = io.ReadAll(r); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// testContents checks that the data directory is private, and that every linked module's licence is
// included.
func (e *engine) testContents(t *testing.T) {
	files, program := e.unpack(t)
	if top := files[""]; top != nil && top.Uid != 0 {
		t.Errorf("the top directory belongs to %d", top.Uid)
	}
	if data := files["data"]; data == nil || data.Uid != user || data.Gid != user || data.Mode&0o777 != 0o700 {
		t.Errorf("/data is %+v", data)
	}
	info, err := buildinfo.Read(bytes.NewReader(program))
	if err != nil {
		t.Fatal(err)
	}
	licensed := map[string]bool{}
	for name, h := range files {
		if h.Typeflag == tar.TypeReg {
			licensed[filepath.Dir(name)] = true
		}
	}
	for _, m := range info.Deps {
		// replaced by a directory of this repository, and covered by its licence
		ours := m.Replace != nil
		if !ours && !licensed["licenses/"+m.Path] {
			t.Errorf("the image has no licence of %s", m.Path)
		}
	}
	if len(info.Deps) == 0 || files["licenses/LICENSE"] == nil || files["licenses/SOURCES"] == nil || !licensed["licenses/go"] {
		t.Error("licences are missing")
	}
}

// testVolumeOutlivesContainer checks that locks survive when a container is replaced by another
// with the same volume.
func (e *engine) testVolumeOutlivesContainer(t *testing.T) {
	c := e.run(t, "kept")
	status, err := os.ReadFile("/proc/" + c.do(t, "inspect", "--format={{.State.Pid}}", c.id) + "/status")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(status), fmt.Sprintf("\nUid:\t%d\t", user)) {
		t.Errorf("it runs as another user:\n%s", status)
	}
	c.runManualExamples()
	browser := []string{"--header", "Accept-Language: en"}
	if got := curl(t, append(browser, "--header", "Host: evil.example:7333", "--output", os.DevNull, "--write-out", "%{http_code}", c.url("/getLock/prod/3600"))...); got != "421" {
		t.Errorf("a browser request with an unknown Host got %s", got)
	}
	key := curl(t, c.url("/getLock/prod/3600"))
	c.stop()

	c = e.run(t, "kept")
	if got := curl(t, c.url("/getLock/prod")); got != "false" {
		t.Errorf("the new container granted a held lock: %s", got)
	}
	if got := curl(t, c.url("/releaseLock/prod/"+key)); got != "released" {
		t.Errorf("the new container does not know the key: %s", got)
	}
	c.stop()
}

// testTLS checks the health check with a TLS certificate that the container does not trust.
func (e *engine) testTLS(t *testing.T) {
	cert, key, err := harness.Certificate(1, "locks.example")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	files := map[string][]byte{"cert.pem": cert, "key.pem": key}
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.WriteFile(path, text, 0o600), os.Chown(path, user, user), os.Chown(dir, user, user)); err != nil {
			t.Fatal(err)
		}
	}
	c := e.run(t, "encrypted", "--volume="+dir+":/certs:ro", "--env=DOUBLEDUTCH_TLS_CERT=/certs/cert.pem", "--env=DOUBLEDUTCH_TLS_KEY=/certs/key.pem")
	if got := curl(t, "--cacert", filepath.Join(dir, "cert.pem"), "--connect-to", "locks.example:443:"+c.address, "https://locks.example/getLock/a"); len(got) != harness.KeyLength {
		t.Errorf("got response %s", got)
	}
	c.stop()
}

// startOnHost starts a container in the host's network, on a free loopback address.
func (e *engine) startOnHost(t *testing.T, flags ...string) *container {
	t.Helper()
	c := &container{engine: e, t: t, address: harness.FreeAddresses(1)[0]}
	c.id = e.do(t, slices.Concat([]string{
		"run", "--detach", "--network=host", "--http-proxy=false", "--ulimit=nofile=4096", "--ulimit=nproc=4096",
		"--env=DOUBLEDUTCH_LISTEN=" + c.address, "--env=DOUBLEDUTCH_SERVER=http://" + c.address,
	}, flags, []string{"doubledutch"})...)
	return c
}

func (c *container) awaitReady() {
	c.t.Helper()
	err := harness.Poll(harness.HangTimeout, 100*time.Millisecond, func() error {
		_, err := c.try("exec", c.id, "/bin/doubledutch", "ping", "--insecure-skip-verify")
		return err
	})
	if err != nil {
		c.t.Fatal(err)
	}
}

// testOIDC checks that the server trusts an issuer with a public CA, without --issuer-ca.
func (e *engine) testOIDC(t *testing.T, issuer *issuertest.Issuer) {
	c := e.startOnHost(t, "--env=DOUBLEDUTCH_API_KEY=the-api-key-of-the-image-test")
	c.awaitReady()
	e.do(t, "exec", c.id, "/bin/doubledutch", "token", "create", "ci", "--allow", "lock:*", "--issuer", issuer.URL, "--claim", "repository=acme/web")
	token := issuer.Sign(t, map[string]any{"repository": "acme/web"})
	if got := curl(t, "--header", "Authorization: Bearer "+token, c.url("/getLock/a")); len(got) != harness.KeyLength {
		t.Errorf("got response %s", got)
	}
	c.stop()
}

// testTimeZones checks that a job follows the image's time zone database, or one that is mounted
// over it. Vancouver has stayed seven hours behind UTC since 2026.
func (e *engine) testTimeZones(t *testing.T) {
	mounted := t.TempDir()
	created := e.do(t, "create", "doubledutch")
	e.do(t, "cp", created+":/usr/share/zoneinfo/.", mounted)
	output(t, "sh", "-ec", `cd "$0"; cp UTC America/Vancouver; chmod 755 .`, mounted)

	for want, flags := range map[string][]string{"-12-01T09:30:00": nil, "-12-01T02:30:00": {"--volume=" + mounted + ":/usr/share/zoneinfo:ro"}} {
		c := e.startOnHost(t, flags...)
		c.awaitReady()
		got := curl(t, "--header", "Content-Type: application/json", "--data", `{"cron": "30 2 1 12 *", "zone": "America/Vancouver"}`, c.url("/v1/tasks/yearly"))
		if !strings.Contains(got, want) {
			t.Errorf("with %v, no run is scheduled for %s: %s", flags, want, got)
		}
		c.stop()
	}
}

// testAnotherUser runs the image with a user ID such as OpenShift assigns, on a directory that is not
// its own at first, and follows the server's advice.
func (e *engine) testAnotherUser(t *testing.T) {
	dir := t.TempDir()
	flags := []string{"--user=1000650000", "--volume=" + dir + ":/data"}
	c := e.startOnHost(t, flags...)
	e.do(t, "wait", c.id)
	log, _ := e.command(t.Context(), "logs", c.id).CombinedOutput() // a failure shows as missing advice
	advice := regexp.MustCompile(`chown -R [^/]*`).Find(log)
	if advice == nil {
		t.Fatalf("the server gave no advice:\n%s", log)
	}
	if out, err := exec.Command("sh", "-c", string(advice)+`"$0"`, dir).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", advice, err, out)
	}
	c = e.startOnHost(t, flags...)
	c.awaitReady()
	c.stop()
}

// testCompose runs compose.yaml.
func (e *engine) testCompose(t *testing.T) {
	for _, program := range []string{"docker-compose", "unshare", "ip", "iptables", "/usr/lib/podman/netavark", "/usr/lib/podman/aardvark-dns"} {
		if _, err := exec.LookPath(program); err != nil {
			prereq.Missing(t, program)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "unshare", append([]string{"--net", "--mount", "bash", "test/shipping/container/compose.sh", t.TempDir()}, e.command(ctx).Args...)...)
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
