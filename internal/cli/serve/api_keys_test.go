package serve

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

func TestInvalidKeyFileDoesNotBlockTheOther(t *testing.T) {
	dir, s := t.TempDir(), &Cmd{}
	s.APIKeyFile, s.SecondaryAPIKeyFile = filepath.Join(dir, "key"), filepath.Join(dir, "next-key")
	write := func(primary, secondary string) {
		for path, text := range map[string]string{s.APIKeyFile: primary, s.SecondaryAPIKeyFile: secondary} {
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	write("leaked", "next")
	files, err := s.openAPIKeys(slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		primary, secondary string
		want               apiKeys
	}{
		{"new", "not a key", apiKeys{"new", "next"}},
		{"not a key", "", apiKeys{"new", ""}},
	} {
		write(step.primary, step.secondary)
		if got := files.check(); got != step.want || files.reload() == nil {
			t.Errorf("with %q and %q: got %q and %q, or no error", step.primary, step.secondary, got.primary.Reveal(), got.secondary.Reveal())
		}
	}
}

func TestKeyIsWithdrawnOnceItsFileHasFailedToLoadForTenSeconds(t *testing.T) {
	const absent = "(absent)"
	type step struct {
		text string
		wait time.Duration
		want cmdutil.Secret
	}

	for name, steps := range map[string][]step{
		"deleted":                  {{absent, 9 * time.Second, "old"}, {absent, time.Second, ""}},
		"blank":                    {{" \r\n", 9 * time.Second, "old"}, {" \r\n", time.Second, ""}},
		"restored":                 {{absent, time.Minute, ""}, {"old", 0, "old"}},
		"replaced":                 {{absent, time.Minute, ""}, {"new", 0, "new"}},
		"back in time, twice":      {{absent, 9 * time.Second, "old"}, {"old", 0, "old"}, {absent, 9 * time.Second, "old"}},
		"invalid":                  {{"# rotated\nnew", 9 * time.Second, "old"}, {"not a key", time.Second, ""}, {"new", 0, "new"}},
		"an access token":          {{"ddt_inherited", time.Minute, ""}},
		"invalid after withdrawal": {{absent, time.Minute, ""}, {"not a key", time.Minute, ""}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &Cmd{}
				s.APIKeyFile = filepath.Join(t.TempDir(), "key")
				write := func(text string) {
					err := os.RemoveAll(s.APIKeyFile)
					if err == nil && text != absent {
						err = os.WriteFile(s.APIKeyFile, []byte(text), 0o600)
					}
					if err != nil {
						t.Fatal(err)
					}
				}
				write("old")
				files, err := s.openAPIKeys(slog.New(slog.DiscardHandler))
				if err != nil {
					t.Fatal(err)
				}

				for i, step := range steps {
					write(step.text)
					files.check()
					time.Sleep(step.wait)
					if got := files.check().primary; got != step.want {
						t.Errorf("step %d: got the key %q, want %q", i, got.Reveal(), step.want.Reveal())
					}
				}
			})
		})
	}
}

func TestInvalidSecondaryFileWithdrawsOnlyItsOwnKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, s := t.TempDir(), &Cmd{}
		s.APIKeyFile = filepath.Join(dir, "key")
		s.SecondaryAPIKeyFile = filepath.Join(dir, "next-key")
		write := func(path, text string) {
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		write(s.APIKeyFile, "current")
		write(s.SecondaryAPIKeyFile, "leaked")
		files, err := s.openAPIKeys(slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}

		write(s.SecondaryAPIKeyFile, "not a key")
		files.check()
		time.Sleep(10 * time.Second)

		if got := files.check(); got != (apiKeys{primary: "current"}) {
			t.Errorf("got %q and %q, want only the primary key", got.primary.Reveal(), got.secondary.Reveal())
		}
	})
}
