package cmdutil

import (
	"bufio"
	"bytes"
	"io"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestDurationsAreReadable(t *testing.T) {
	for d, want := range map[time.Duration]string{
		12412345 * time.Nanosecond:                            "12.4ms",
		999 * time.Nanosecond:                                 "999ns",
		1234567 * time.Microsecond:                            "1.23s",
		3*time.Hour + 25*time.Minute + 40400*time.Millisecond: "3h25m40s",
		-1500 * time.Microsecond:                              "-1.5ms",
		0:                                                     "0s",
	} {
		for format, want := range map[string]string{"json": `"took":"` + want + `"`, "text": "took=" + want + "\n"} {
			var out bytes.Buffer
			NewLogger(&out, "info", format).Info("x", "took", d)
			if !strings.Contains(out.String(), want) {
				t.Errorf("as %s, %d ns are written as %s, want %s", format, d, out.String(), want)
			}
		}
	}
}

// A blocked pipe must not block logging, and the number of dropped lines is reported later.
func TestLogDropsLinesWhileBlocked(t *testing.T) {
	r, w := io.Pipe()
	log := NewLogger(w, "info", "json")
	const all = 2 * logBacklog
	for i := range all {
		log.Info("line", "n", i)
	}
	read, lost := 0, 0
	for lines := bufio.NewScanner(r); lost == 0 && lines.Scan(); read++ {
		if _, after, found := strings.Cut(lines.Text(), `"lines":`); found {
			lost, _ = strconv.Atoi(strings.TrimSuffix(after, "}"))
		}
	}
	if read--; read < logBacklog || read+lost != all {
		t.Errorf("got %d lines and a report of %d dropped, want %d in total", read, lost, all)
	}
}
