//go:build linux && release

package release_test

import (
	_ "embed"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

//go:embed install.sh
var install string

// root is the repository root.
const root = "../../.."

// build builds a release of sources for this machine's platform, and returns its directory.
func build(t *testing.T, sources, version string, flags ...string) string {
	t.Helper()
	out := t.TempDir()
	args := []string{"run", "-C", filepath.Join(sources, "tools/release"), ".", "-version", version, "-platforms", "linux/" + runtime.GOARCH, "-out", out}
	cmd := exec.Command("go", append(args, flags...)...)
	cmd.Env = append(os.Environ(), "SOURCE_DATE_EPOCH=1700000000")
	if text, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return out
}

func read(t *testing.T, path ...string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(path...))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// TestRelease builds the release artifacts and installs each of them. The Debian package and
// the RPM are installed into a temporary overlay of the root file system.
func TestRelease(t *testing.T) {
	t.Parallel()
	before, now := build(t, root, "0.0.1-rc.1", "-server"), build(t, root, "v0.0.2")
	t.Run("download", func(t *testing.T) { download(t, now) })
	t.Run("image", func(t *testing.T) { runImage(t, now) })
	t.Run("clients", func(t *testing.T) { useClients(t, now) })

	t.Run("PyPI", func(t *testing.T) { checkPythonPackages(t, now) })
	t.Run("npm", func(t *testing.T) { checkNPMPublish(t, now) })
	t.Run("Maven Central", func(t *testing.T) { checkMavenBundle(t, now) })
	t.Run("asset names", func(t *testing.T) {
		if sums := read(t, before, "SHA256SUMS"); strings.Contains(sums, "~") {
			t.Errorf("GitHub would rename an asset of this pre-release:\n%s", sums)
		}
	})
	t.Run("reproducible", func(t *testing.T) {
		t.Parallel()
		copyDir := t.TempDir()
		if text, err := exec.Command("sh", "-c", `tar -C "$0" --exclude=./.git --exclude=./bin --exclude=./dist --exclude=node_modules -cf - . | tar -C "$1" -xf -`, root, copyDir).CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, text)
		}
		sums := read(t, now, "SHA256SUMS")
		for again := range strings.Lines(read(t, build(t, copyDir, "0.0.2", "-server"), "SHA256SUMS")) {
			if !strings.Contains(sums, again) {
				t.Errorf("the checksums are\n%sand from another directory\n%s", sums, again)
			}
		}
		for _, want := range []string{"_source.tar.gz", ".deb", ".rpm", "_sbom.cdx.json", "_image.tar", ".whl", "client-0.0.2.tgz", " doubledutch-0.0.2.tgz", "_kubernetes.tar.gz"} {
			if !strings.Contains(sums, want+"\n") {
				t.Errorf("there is no %s in\n%s", want, sums)
			}
		}
	})

	t.Run("Debian and RPM", func(t *testing.T) {
		t.Parallel()
		if _, err := exec.LookPath("dpkg"); err != nil || os.Getuid() != 0 {
			prereq.Missing(t, "dpkg and root, to install the Debian package")
		}
		prereq.Tool(t, "rpm")
		if text, err := exec.Command("unshare", "--mount", "--net", "sh", "-c", "mount -t tmpfs none /mnt && mkdir /mnt/1 /mnt/2 /mnt/3 && "+
			"mount -t overlay -o lowerdir=/,upperdir=/mnt/1,workdir=/mnt/2 none /mnt/3").CombinedOutput(); err != nil {
			t.Skipf("cannot mount an overlay of the root file system: %v: %s", err, text)
		}
		text, err := exec.Command("unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "sh", "-c", install, "install", before, now).CombinedOutput()
		if err != nil || !strings.HasSuffix(string(text), "all is well\n") {
			t.Errorf("%v\n%s", err, text)
		}
	})
}
