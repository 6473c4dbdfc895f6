//go:build linux && release

package release_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// download installs a release with install.sh, and checks that a corrupt archive is rejected.
func download(t *testing.T, dist string) {
	tampered := false
	files := http.FileServer(http.Dir(dist))
	releases := httptest.NewServer(http.StripPrefix("/latest/download", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if tampered && strings.HasSuffix(r.URL.Path, ".gz") {
			_, _ = w.Write([]byte("something else"))
			return
		}
		files.ServeHTTP(w, r)
	})))
	defer releases.Close()
	home := t.TempDir()
	install := func() (string, error) {
		cmd := exec.Command("sh", absolute(t, "deploy/install.sh"), "latest", "./bin")
		cmd.Dir = home
		cmd.Env = append(os.Environ(), "DOUBLEDUTCH_RELEASES="+releases.URL)
		text, err := cmd.CombinedOutput()
		return string(text), err
	}
	if text, err := install(); err != nil || !strings.HasPrefix(text, "doubledutch 0.0.2 ") {
		t.Errorf("%v: %s", err, text)
	}
	if _, err := os.Stat(filepath.Join(home, "bin/doubledutch")); err != nil {
		t.Error(err)
	}
	tampered = true
	if text, err := install(); err == nil || !strings.Contains(text, "checksum mismatch") {
		t.Errorf("installing a corrupt archive: %v: %s", err, text)
	}
}

// runImage loads and runs the release's image.
func runImage(t *testing.T, dist string) {
	if _, err := exec.LookPath("podman"); err != nil || os.Getuid() != 0 {
		prereq.Missing(t, "podman and root, to run the image")
	}
	store := t.TempDir()
	text := shell(t, dist, []string{"STORE=" + store}, `
podman() { command podman --root "$STORE/root" --runroot "$STORE/run" --tmpdir "$STORE/tmp" --storage-driver vfs --runtime runc --cgroup-manager cgroupfs "$@"; }
podman load --quiet --input doubledutch_0.0.2_image.tar
podman run --rm --network=none --ulimit=nofile=4096 --ulimit=nproc=4096 doubledutch:0.0.2 version
podman rmi --all --force >/dev/null
# Again through manifest.json, as Docker's classic image store reads the archive.
podman run --rm --quiet --network=none --ulimit=nofile=4096 --ulimit=nproc=4096 docker-archive:doubledutch_0.0.2_image.tar version
podman rmi --all --force >/dev/null`)
	if strings.Count(text, "\ndoubledutch 0.0.2 ") != 2 {
		t.Error(text)
	}
}

// useClients installs the client packages into projects outside the repository.
func useClients(t *testing.T, dist string) {
	dir, python := t.TempDir(), absolute(t, "bin/python/bin/python")
	env := []string{"DIST=" + dist, "PYTHON=" + python}
	if text := shell(t, dir, env, `"$PYTHON" -m pip install --quiet --disable-pip-version-check --no-index --target lib "$DIST"/*.whl
cd lib && "$PYTHON" -c 'import doubledutch; print(doubledutch.__version__)'`); text != "0.0.2\n" {
		t.Errorf("Python has %s", text)
	}
	if text := shell(t, dir, env, `npm install --silent --no-audit --no-fund --offline "$DIST"/doubledutch-lock-client-*.tgz >&2
node -p 'typeof require("@doubledutch-lock/client").Client + " " + require("@doubledutch-lock/client/package.json").version'`); text != "function 0.0.2\n" {
		t.Errorf("Node has %s", text)
	}
	if text := shell(t, dir, env, `mkdir repository
(cd repository && jar xf "$DIST"/*_maven.zip)
echo 'class Use { public static void main(String[] a) { System.out.println(io.github.doubledutch.DoubleDutch.connect("http://127.0.0.1:1") != null); } }' >Use.java
java -cp repository/io/github/doubledutch-lock/doubledutch-client/0.0.2/doubledutch-client-0.0.2.jar Use.java`); text != "true\n" {
		t.Errorf("Java says %s", text)
	}
}

func absolute(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join(root, path))
	if err != nil {
		t.Fatal(err)
	}
	return path
}
