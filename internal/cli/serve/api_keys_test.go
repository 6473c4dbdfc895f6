package serve

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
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
