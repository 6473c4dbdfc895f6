//go:build linux && hosts

package hosts

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/releases"
)

const root = "../../.."

// dynamicUserRelease is the last release whose plain unit had a dynamic user.
const dynamicUserRelease = "c8871069"

// The hosts have the binary, the package and the files of deploy/ of three releases in these
// directories.
const (
	current     = "/releases/current"
	previous    = "/releases/previous"
	dynamicUser = "/releases/dynamic-user"
)

// work is the directory that contains "releases".
var work string

func TestMain(m *testing.M) { os.Exit(harness.Main(m, buildReleases)) }

func buildReleases(dir string) error {
	if os.Getenv("HOSTS_CGROUP") == "" {
		return errors.New(`run these tests with "make test-hosts", or under test/shipping/hosts/rig/run`)
	}

	work = dir
	nfpm := filepath.Join(work, "nfpm")
	if _, err := command(root+"/tools/release", "go", "build", "-o", nfpm, "github.com/goreleaser/nfpm/v2/cmd/nfpm"); err != nil {
		return err
	}
	return errors.Join(
		oldRelease(nfpm, dynamicUserRelease, "1.0.0", work+dynamicUser),
		oldRelease(nfpm, releases.Previous, "1.1.0", work+previous),
		release(nfpm, root, "2.0.0", work+current))
}

// oldRelease is release for a git revision.
func oldRelease(nfpm, revision, version, dir string) error {
	source := filepath.Join(work, "source-"+revision)
	if _, err := command(root, "bash", "-ec", `mkdir "$1"; git archive "$0" | tar -xC "$1"`, revision, source); err != nil {
		return fmt.Errorf("%w\nIn a shallow clone, run: git fetch --unshallow", err)
	}
	return release(nfpm, source, version, dir)
}

// generatedFiles matches the contents of the package that only "make release" generates.
var generatedFiles = regexp.MustCompile(`.*FILES\}/(man|completions|licenses).*\n`)

// release fills the new directory dir with a source tree's deploy/, binary and Debian package.
func release(nfpm, source, version, dir string) error {
	settings, err := os.ReadFile(filepath.Join(source, "deploy/package/nfpm.yaml"))
	if err != nil {
		return err
	}
	text := strings.NewReplacer("${FILES}", dir, "${VERSION}", version, "${ARCH}", runtime.GOARCH, "gzip:6", "none").
		Replace(generatedFiles.ReplaceAllString(string(settings), ""))
	if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(dir+"/nfpm.yaml", []byte(text), 0o644)); err != nil {
		return err
	}
	for _, argv := range [][]string{
		{"cp", "-r", "deploy/.", dir},
		{"go", "build", "-ldflags", "-s -w -X main.buildVersion=" + version, "-o", dir + "/doubledutch", "./cmd/doubledutch"},
		{nfpm, "package", "-p", "deb", "-f", dir + "/nfpm.yaml", "-t", dir + "/doubledutch.deb"},
	} {
		if _, err := command(source, argv...); err != nil {
			return err
		}
	}
	return nil
}

// command runs a command on this machine in dir, and returns its standard output.
func command(dir string, argv ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%v: %w\n%s", argv, err, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}
