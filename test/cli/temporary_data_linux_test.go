package cli_test

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

const temporaryDataWarning = "the data directory is temporary; mount a persistent volume there"

var onTheNetwork = []string{"--listen", "0.0.0.0:0", "--insecure"}

// dirInMemory returns a symbolic link to a new directory on tmpfs.
func dirInMemory(t *testing.T) string {
	t.Helper()
	var info unix.Statfs_t
	if err := unix.Statfs("/dev/shm", &info); err != nil || info.Type != unix.TMPFS_MAGIC {
		prereq.Missing(t, "tmpfs on /dev/shm")
	}

	dir, err := os.MkdirTemp("/dev/shm", "doubledutch")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })

	link := filepath.Join(t.TempDir(), "data")
	if err := os.Symlink(dir, link); err != nil {
		t.Fatal(err)
	}
	return link
}

// findingsAndLog runs a server, and returns its findings, which must include no error, and its log.
func findingsAndLog(t *testing.T, command *program) (findings, log string) {
	t.Helper()
	// /dev/shm has only 64 MiB in a container.
	s := startServer(t, command.withEnv("DOUBLEDUTCH_MIN_FREE_SPACE=1MiB"))
	port := strings.Fields(s.url[strings.LastIndex(s.url, ":"):])[0]
	s.url = "http://127.0.0.1" + port

	findings = s.client("findings", "--json").check(exitcode.OK, "").out
	_ = s.stop(syscall.SIGTERM)
	return findings, s.log.String()
}

func TestTemporaryDataDirIsReported(t *testing.T) {
	t.Parallel()
	findings, log := findingsAndLog(t, doubledutch(t, append(onTheNetwork, "--data-dir", dirInMemory(t))...))

	if !strings.Contains(findings, `"kind": "temporary_data"`) {
		t.Errorf("the notice is missing:\n%s", findings)
	}
	if got := strings.Count(log, temporaryDataWarning); got != 1 {
		t.Errorf("got %d warnings, want 1", got)
	}
	if !strings.Contains(log, `"reason":"it is in memory (tmpfs)`) {
		t.Error("the warning does not give the reason")
	}
}

func TestOtherDataDirsAreNotReported(t *testing.T) {
	t.Parallel()
	for name, command := range map[string]func(*testing.T) *program{
		"in memory, on loopback": func(t *testing.T) *program {
			return doubledutch(t, "--data-dir", dirInMemory(t))
		},
		"unused, because of --volatile": func(t *testing.T) *program {
			return doubledutch(t, onTheNetwork...).withEnv("DOUBLEDUTCH_DATA_DIR="+dirInMemory(t), "DOUBLEDUTCH_VOLATILE=true")
		},
		"on a disk": func(t *testing.T) *program {
			prereq.TempDirOnDisk(t)
			return doubledutch(t, append(onTheNetwork, "--data-dir", t.TempDir())...)
		},
	} {
		t.Run(name, func(t *testing.T) {
			findings, log := findingsAndLog(t, command(t))

			if strings.Contains(findings, "temporary_data") {
				t.Errorf("got the notice:\n%s", findings)
			}
			if strings.Contains(log, temporaryDataWarning) {
				t.Error("got the warning")
			}
		})
	}
}

const inAPod = "KUBERNETES_SERVICE_HOST=127.0.0.1"

func TestPodRefusesToCreateTemporaryData(t *testing.T) {
	t.Parallel()
	volume := dirInMemory(t)
	serve := append([]string{"serve"}, onTheNetwork...)

	nested := filepath.Join(volume, "a", "b")
	doubledutch(t, append(serve, "--data-dir", nested)...).withEnv(inAPod).check(exitcode.Usage, "mount a persistent volume")
	wantAbsent(t, filepath.Dir(nested))

	// The first start leaves the audit log behind, which is no reason to accept the second.
	for range 2 {
		doubledutch(t, append(serve, "--data-dir", volume, "--audit-log", filepath.Join(volume, "audit"))...).
			withEnv(inAPod).check(exitcode.Usage, "DOUBLEDUTCH_VOLATILE=true")
	}
}

func TestOtherPodsStart(t *testing.T) {
	t.Parallel()
	for name, command := range map[string]func(*testing.T) *program{
		"with existing data": func(t *testing.T) *program {
			dir := dirInMemory(t)
			findingsAndLog(t, doubledutch(t, "--data-dir", dir))
			return doubledutch(t, append(onTheNetwork, "--data-dir", dir)...)
		},
		"on loopback": func(t *testing.T) *program {
			return doubledutch(t, "--data-dir", dirInMemory(t))
		},
		"in in-memory mode": func(t *testing.T) *program {
			return doubledutch(t, onTheNetwork...).withEnv("DOUBLEDUTCH_DATA_DIR="+dirInMemory(t), "DOUBLEDUTCH_VOLATILE=true")
		},
		"on a disk": func(t *testing.T) *program {
			prereq.TempDirOnDisk(t)
			return doubledutch(t, append(onTheNetwork, "--data-dir", filepath.Join(t.TempDir(), "data"))...)
		},
	} {
		t.Run(name, func(t *testing.T) {
			if _, log := findingsAndLog(t, command(t).withEnv(inAPod)); !strings.Contains(log, `"msg":"serving"`) {
				t.Errorf("the server did not serve:\n%s", log)
			}
		})
	}
}

// A CI pod checks a configuration that is meant for another machine.
func TestCheckIgnoresTheVolumeOfAPod(t *testing.T) {
	t.Parallel()
	args := append([]string{"serve", "--check", "--data-dir", dirInMemory(t)}, onTheNetwork...)
	doubledutch(t, args...).withEnv(inAPod).check(exitcode.OK, "the configuration is valid")
}
