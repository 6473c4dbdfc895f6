//go:build linux && release

package release_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// These checks run the validators of the package registries. They publish nothing.

func checkPythonPackages(t *testing.T, dist string) {
	shell(t, dist, []string{"PYTHON=" + absolute(t, "bin/python/bin/python")},
		`"$PYTHON" -m twine check --strict doubledutch-*.whl doubledutch-*.tar.gz >&2`)
}

// checkNPMPublish runs the release workflow's own publish step as an offline dry run. The step gets
// neither the developer's npm login nor a registry, in case it ever ignores the dry run.
func checkNPMPublish(t *testing.T, dist string) {
	var workflow struct {
		Jobs map[string]struct{ Steps []struct{ Run string } }
	}
	if err := yaml.Unmarshal([]byte(read(t, root, ".github/workflows/release.yml")), &workflow); err != nil {
		t.Fatal(err)
	}
	steps := workflow.Jobs["npm"].Steps
	dir := t.TempDir()
	if err := os.Symlink(dist, filepath.Join(dir, "dist")); err != nil {
		t.Fatal(err)
	}
	for prerelease, tag := range map[string]string{"false": "latest", "true": "next"} {
		home := t.TempDir()
		publish := exec.CommandContext(t.Context(), "bash", "-euo", "pipefail", "-c", steps[len(steps)-1].Run)
		publish.Dir = dir
		publish.Env = []string{
			"PATH=" + os.Getenv("PATH"),
			"HOME=" + home,
			"PRERELEASE=" + prerelease,
			"npm_config_globalconfig=" + filepath.Join(home, "global-npmrc"),
			"npm_config_registry=http://" + harness.ClosedAddresses(1)[0],
			"npm_config_dry_run=true",
			"npm_config_offline=true",
		}
		output, err := publish.CombinedOutput()
		if err != nil {
			t.Fatalf("%v\n%s", err, output)
		}

		out := string(output)
		if !strings.Contains(out, "+ @doubledutch-lock/client@0.0.2") || !strings.Contains(out, "with tag "+tag) {
			t.Errorf("want a dry run with the tag %s, got:\n%s", tag, out)
		}
	}
}

// checkMavenBundle signs the bundle with a throwaway key, and checks Maven Central's requirements:
// checksums and a signature for each file, sources and Javadoc for each JAR, and complete POMs.
func checkMavenBundle(t *testing.T, dist string) {
	shell(t, t.TempDir(), []string{"DIST=" + dist, "SIGN=" + absolute(t, "tools/sign-maven-bundle")}, `
export GNUPGHOME=$(mktemp -d)
trap 'gpgconf --kill all; rm -rf "$GNUPGHOME"' EXIT
gpg --quiet --batch --passphrase '' --quick-generate-key test ed25519
"$SIGN" "$DIST"/*_maven.zip bundle.zip
jar --extract --file bundle.zip
test -f io/github/doubledutch-lock/doubledutch-client/0.0.2/doubledutch-client-0.0.2.jar
for file in $(find io -type f ! -name '*.md5' ! -name '*.sha1' ! -name '*.asc'); do
	md5sum --check --quiet <<<"$(cat "$file.md5")  $file"
	sha1sum --check --quiet <<<"$(cat "$file.sha1")  $file"
	gpg --quiet --verify "$file.asc" "$file"
	case $file in *-0.0.2.jar) ls "${file%.jar}"-{sources,javadoc}.jar ;; esac
done`)
	shell(t, absolute(t, "clients/java"), nil, `mvn --batch-mode --quiet -Pspring-boot \
		org.kordamp.maven:pomchecker-maven-plugin:1.14.0:check-maven-central >&2`)
}
