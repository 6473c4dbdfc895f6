package run

import (
	"strings"
	"testing"
	"time"
)

func TestTailIsBoundedText(t *testing.T) {
	for name, c := range map[string]struct{ output, want string }{
		"nothing":       {"", ""},
		"many lines":    {"first\n" + strings.Repeat("x\n", 20) + "\n", strings.Repeat("x\n", 19) + "x"},
		"one long line": {strings.Repeat("€", 100_000), strings.Repeat("€", maxOutputBytes/3)},
		"CRLF":          {"a\r\nb\r\n", "a\nb"},
		"progress bar":  {"1%\r50%\r99%\ndisk full", "99%\ndisk full"},
		"colours":       {"\x1b[1;31merror\x1b[0m:\tno", "error:\tno"},
		"tput sgr0":     {"xterm\x1b(B\x1b[m, linux\x1b[m\x0f, \x1b7saved\x1b8", "xterm, linux, saved"},
		"binary":        {"a\x00\xff\x1b]0;title\a\u009b", "a\uFFFD\uFFFD\uFFFD]0;title\uFFFD\uFFFD"},
	} {
		for _, chunk := range []int{1000, 7, len(c.output)} {
			var end tail
			for rest := c.output; rest != ""; rest = rest[min(chunk, len(rest)):] {
				end.add([]byte(rest[:min(chunk, len(rest))]))
			}
			if got := end.text(); got != c.want || cap(end.end) > 2*tailBytes {
				t.Errorf("%s in writes of %d bytes: got %q in a buffer of %d bytes, want %q", name, chunk, got, cap(end.end), c.want)
			}
		}
	}
}

func TestShortDuration(t *testing.T) {
	for _, want := range []string{"1h", "1h30m", "10m", "1m30s", "10s", "1h0m5s", "500ms"} {
		if d, _ := time.ParseDuration(want); shortDuration(d) != want {
			t.Errorf("got %s, want %s", shortDuration(d), want)
		}
	}
}
