package cmdutil

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestWaitDuration(t *testing.T) {
	var w WaitDuration
	if err := w.UnmarshalText([]byte("forever")); err != nil || w >= 0 {
		t.Errorf("forever is %v, %v", w, err)
	}
	if err := w.UnmarshalText([]byte("5s")); err != nil || time.Duration(w) != 5*time.Second {
		t.Errorf("5s is %v, %v", w, err)
	}
	if err := w.UnmarshalText([]byte("-5s")); err == nil {
		t.Errorf("-5s was read as %v", w)
	}
}

func TestByteSize(t *testing.T) {
	for text, want := range map[string]ByteSize{"4096": 4096, "64MiB": 64 << 20, "1GB": 1e9, "2K": 2 << 10, "3 B": 3} {
		var b ByteSize
		err := b.UnmarshalText([]byte(text))
		if (err == nil) != (want > 0) || err == nil && b != want {
			t.Errorf("%q is %d, %v; want %d", text, b, err, want)
		}
	}
	for _, text := range []string{"", "MiB", "-1", "9999999999TiB", "1MMiB"} {
		var b ByteSize
		if err := b.UnmarshalText([]byte(text)); err == nil {
			t.Errorf("%q was read as %d", text, b)
		}
	}
}

func TestSecretIsRedacted(t *testing.T) {
	s := Secret("planted")
	for _, text := range []string{fmt.Sprint(s), fmt.Sprintf("%v %+v %#v %s %q", s, s, s, s, s), s.LogValue().String()} {
		if !strings.Contains(text, "(secret)") || strings.Contains(text, "planted") {
			t.Errorf("a secret prints as %s", text)
		}
	}
}

func TestFormatSeconds(t *testing.T) {
	for seconds, want := range map[float64]string{
		-1: "0ms", 0.3504: "350ms", 12.9: "12s", 185: "3m05s", 7800: "2h10m", 5*86400 + 3*3600: "5d3h",
	} {
		if got := FormatSeconds(seconds); got != want {
			t.Errorf("%v seconds are %q, want %q", seconds, got, want)
		}
	}
}
