package values

import (
	"os"
	"testing"
	"testing/synctest"
	"time"
)

func TestReloader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := write(t, "key1")
		save := func(text string) {
			t.Helper()
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			if err := os.Chtimes(path, time.Unix(1, 0), time.Unix(1, 0)); err != nil {
				t.Fatal(err)
			}
		}
		save("key1")
		reports, duringLoad := "", func() {}
		r, err := NewReloader(func() (string, error) {
			defer duringLoad()
			return ReadAPIKey(path)
		}, func(err error) { reports += map[bool]string{true: "+", false: "-"}[err == nil] }, path, "")
		if err != nil {
			t.Fatal(err)
		}
		want := func(after time.Duration, key, wantReports string) {
			t.Helper()
			time.Sleep(after)
			if got := r.Current(); got != key || reports != wantReports {
				t.Fatalf("got %q with the reports %q, want %q with %q", got, reports, key, wantReports)
			}
		}
		want(ReloadInterval, "key1", "")
		save("key2") // the size and the modification time stay the same
		want(ReloadInterval-1, "key1", "")
		want(1, "key2", "+")

		save("not a key")
		want(ReloadInterval, "key2", "+-")
		want(ReloadInterval, "key2", "+-")
		if r.Reload() == nil {
			t.Error("Reload accepted an invalid file")
		}
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
		want(ReloadInterval, "key2", "+--")

		save("half")
		duringLoad = func() { save("key3") }
		want(ReloadInterval, "key2", "+--")
		want(ReloadInterval, "key3", "+--+")
	})
}

func TestReloaderReadsADeviceOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		loads, path := 0, write(t, "one")
		r, err := NewReloader(func() (int, error) { loads++; return loads, nil }, func(error) {}, os.DevNull, path)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
		time.Sleep(ReloadInterval)
		if got := r.Current(); got != 1 {
			t.Errorf("loaded %d times", got)
		}
	})
}
