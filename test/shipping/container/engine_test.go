//go:build linux && release

package container

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/document"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

const (
	root = "../../.."
	// hangTimeout is a deadline that only a hanging process misses.
	hangTimeout = 10 * time.Minute
)

// engine is podman with a private image store.
type engine struct{ dir string }

// newEngine returns an engine, or ends the test if podman cannot run.
func newEngine(t *testing.T) *engine {
	t.Helper()
	if os.Geteuid() != 0 {
		prereq.Missing(t, "root, to build and run containers")
	}
	for _, program := range []string{"podman", "runc", "slirp4netns", "busybox", "tar", "curl"} {
		if _, err := exec.LookPath(program); err != nil {
			prereq.Missing(t, program)
		}
	}
	dir, err := os.MkdirTemp("", "doubledutch-container")
	if err != nil {
		t.Fatal(err)
	}
	e := &engine{dir}
	t.Cleanup(func() {
		_, _ = e.try("rm", "--force", "--all", "--time=0")
		_ = os.RemoveAll(dir)
	})
	return e
}

// command prepares a podman command. It selects runc, because podman's default runtime rejects
// hosts with hybrid cgroups.
func (e *engine) command(ctx context.Context, args ...string) *exec.Cmd {
	own := []string{
		"--root", filepath.Join(e.dir, "store"), "--runroot", filepath.Join(e.dir, "run"), "--tmpdir", filepath.Join(e.dir, "tmp"),
		"--storage-driver", "vfs", "--runtime", "runc", "--cgroup-manager", "cgroupfs",
	}
	cmd := exec.CommandContext(ctx, "podman", append(own, args...)...)
	cmd.Dir = root
	return cmd
}

// try runs a podman command and returns its standard output. The error includes its standard error.
func (e *engine) try(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), hangTimeout)
	defer cancel()
	cmd := e.command(ctx, args...)
	var out, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &stderr
	if err := cmd.Run(); err != nil {
		return out.String(), fmt.Errorf("podman %s: %w\n%s", strings.Join(args, " "), err, stderr.String())
	}
	return strings.TrimSpace(out.String()), nil
}

// do is like try, but fails the test on error.
func (e *engine) do(t *testing.T, args ...string) string {
	t.Helper()
	out, err := e.try(args...)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return out
}

var from = regexp.MustCompile(`(?m)^FROM ((?:golang|python):\S*)`)

// build builds the image and tags it doubledutch. The builder image counts the CA in the given file
// among the public ones.
func (e *engine) build(t *testing.T, publicCA string) {
	t.Helper()
	dockerfile, err := os.ReadFile(filepath.Join(root, "Dockerfile"))
	if err != nil {
		t.Fatal(err)
	}
	// The client's development tools have pip.
	python, err := filepath.Abs(filepath.Join(root, "bin/python/bin/python"))
	if err == nil {
		_, err = os.Stat(python)
	}
	if err != nil {
		prereq.Missing(t, "bin/python (tools/install python-tools)")
	}
	goEnv := func(name string) string { return output(t, "go", "env", name) }
	e.do(t, "import", "--change", "ENV PATH=/goroot/bin:/bin", "--change", "ENV GOPATH=/go", "--change", "ENV GOCACHE=/cache",
		"--change", "ENV GOPROXY="+goEnv("GOPROXY"), "--change", "ENV PIP_NO_INDEX=1", "--change", "ENV PIP_FIND_LINKS=/wheels",
		e.builderFiles(t, publicCA, python), "localhost/builder")
	for _, base := range from.FindAllSubmatch(dockerfile, -1) {
		e.do(t, "tag", "localhost/builder", "localhost/"+string(base[1]))
	}
	args := []string{
		"build", "--quiet", "--layers=false", "--isolation=chroot", "--pull=never", "--format=docker", "--tag=doubledutch",
		"--volume=" + goEnv("GOROOT") + ":/goroot:ro", "--volume=" + goEnv("GOMODCACHE") + ":/go/pkg/mod", "--volume=" + goEnv("GOCACHE") + ":/cache",
		"--volume=/usr:/usr:ro", // Python's shared libraries
	}
	if prefix := output(t, python, "-c", "import os, sys; print(os.path.realpath(sys.base_prefix))"); !strings.HasPrefix(prefix, "/usr") {
		args = append(args, "--volume="+prefix+":"+prefix+":ro")
	}
	e.do(t, append(args, ".")...)
}

// builderFiles returns an archive with busybox, the CA certificates and the pinned Python packages,
// which is all that the build needs in addition to this machine's Go and Python.
func (e *engine) builderFiles(t *testing.T, publicCA, python string) string {
	t.Helper()
	archive := filepath.Join(e.dir, "base.tar")
	script := `set -e; mkdir -p "$1/bin" "$1/tmp" "$1/etc/ssl/certs"; cp "$(command -v busybox)" "$1/bin/busybox"
for name in $(busybox --list); do [ "$name" = busybox ] || ln -s busybox "$1/bin/$name"; done
cat /etc/ssl/certs/ca-certificates.crt "$3" >"$1/etc/ssl/certs/ca-certificates.crt"
ln -s usr/lib usr/lib64 "$1"; ln -s "$(realpath "$4")" "$1/bin/python3"
"$4" -m pip download --quiet --dest "$1/wheels" -r "$5"
tar -C "$1" -cf "$2" .`
	output(t, "sh", "-c", script, "sh", filepath.Join(e.dir, "base"), archive, publicCA, python, filepath.Join(root, "tools/release/requirements.txt"))
	return archive
}

// output runs a command on this machine, and returns its standard output.
func output(t *testing.T, argv ...string) string {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s", argv, err, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// container is a running container.
type container struct {
	*engine
	t       *testing.T
	id      string
	address string // host address of the container's port 80
}

// documentedRun matches the command that the list of downloads tells users to run.
var documentedRun = regexp.MustCompile("`podman (run .*) doubledutch:VERSION`")

// run starts a container on a volume with the documented command plus flags, and waits
// until it is healthy and ready.
func (e *engine) run(t *testing.T, volume string, flags ...string) *container {
	t.Helper()
	return e.runWithoutVolume(t, append(flags, "--volume="+volume+":/data")...)
}

// runWithoutVolume is like run, but leaves the volume out of the documented command.
func (e *engine) runWithoutVolume(t *testing.T, flags ...string) *container {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(root, "docs/contribute/releasing.md"))
	if err != nil {
		t.Fatal(err)
	}
	command := documentedRun.FindSubmatch(page)
	if command == nil {
		t.Fatal("docs/contribute/releasing.md does not say how to run the image")
	}
	own := strings.NewReplacer("127.0.0.1:7333:80", "127.0.0.1::80", "-v doubledutch:/data", "")
	args := append(strings.Fields(own.Replace(string(command[1]))), "--detach", "--network=slirp4netns", "--ulimit=nofile=4096", "--ulimit=nproc=4096")
	c := &container{engine: e, t: t}
	c.id = e.do(t, append(append(args, flags...), "doubledutch")...)
	c.address = e.do(t, "port", c.id, "80")

	err = harness.Poll(harness.HangTimeout, 100*time.Millisecond, func() error {
		if out, err := e.try("healthcheck", "run", c.id); err != nil {
			return fmt.Errorf("%s %w", out, err)
		}
		return nil
	})
	if err != nil {
		output, _ := e.try("inspect", "--format={{json .State.Healthcheck}}", c.id)
		t.Fatalf("not healthy with %v: %v\n%s\n%s", flags, err, output, c.log())
	}
	c.awaitReady()
	return c
}

// stop stops the container as an orchestrator does, and checks that it exits cleanly.
func (c *container) stop() {
	c.t.Helper()
	c.do(c.t, "stop", "--time=15", c.id)
	if code := c.do(c.t, "inspect", "--format={{.State.ExitCode}}", c.id); code != "0" {
		c.t.Errorf("exit code after stop: %s, want 0", code)
	}
	c.do(c.t, "rm", c.id)
}

// log returns the container's standard output and standard error, or podman's error.
func (c *container) log() string {
	out, _ := c.command(context.Background(), "logs", c.id).CombinedOutput()
	return string(out)
}

func (c *container) url(path string) string { return "http://" + c.address + path }

// curl runs curl and returns its output.
func curl(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.Command("curl", append([]string{"--silent", "--show-error", "--max-time", "60"}, args...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("curl %v: %v: %s", args, err, out)
	}
	return string(out)
}

// runManualExamples runs the curl examples at the top of two manual pages against the container.
func (c *container) runManualExamples() {
	c.t.Helper()
	h := &document.Runner{Address: c.address}
	for page, first := range map[string]int{"README.md": 1, "docs/reference/http-api.md": 2} {
		blocks, err := document.Read(page, document.RunMark)
		if err != nil {
			c.t.Fatal(err)
		}
		for _, b := range blocks[:first] {
			if err := h.Run(&b); err != nil {
				c.t.Errorf("%s, line %d: %v", page, b.Line, err)
			}
		}
	}
}
