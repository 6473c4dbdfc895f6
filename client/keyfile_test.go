package client

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/client/values"
)

// The client picks up a rotated key, and keeps the last valid one if the file becomes invalid.
func TestKeyFileIsReloaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "token")
		write := func(key string) {
			if err := os.WriteFile(path, []byte(key+"\n"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		write("first")
		c := config{logger: slog.New(slog.DiscardHandler)}
		if err := WithAPIKeyFile(path)(&c); err != nil {
			t.Fatal(err)
		}
		sends := func(want string) {
			t.Helper()
			if got := c.bearer(); got != want {
				t.Errorf("got key %q, want %q", got, want)
			}
		}
		write("second")
		sends("first")
		time.Sleep(values.ReloadInterval)
		sends("second")
		write("")
		time.Sleep(values.ReloadInterval)
		sends("second")
		if err := WithAPIKey("third")(&c); err != nil {
			t.Fatal(err)
		}
		sends("third")
		if WithAPIKeyFile(path)(&c) == nil {
			t.Error("an empty key file was accepted")
		}
	})
}
