package cmdutil

import "testing"

func TestParseNumber(t *testing.T) {
	for text, want := range map[string]uint64{"0": 0, "00": 0, "010": 10, "0_10": 10, "08": 8, "+7": 7, "1_000": 1000, "0x10": 16, "0o17": 15, "0b101": 5} {
		if got, err := ParseNumber(text, 1000); got != want || err != nil {
			t.Errorf("ParseNumber(%q) = %d, %v, want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "_1", "1__0", "0x", "00x10", "1e3", "-1", "0x3e9"} {
		if got, err := ParseNumber(text, 1000); err == nil {
			t.Errorf("ParseNumber(%q) = %d, want an error", text, got)
		}
	}
}
