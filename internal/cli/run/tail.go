package run

import (
	"regexp"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"
)

const (
	// The limits of the output that --keep-output stores.
	maxOutputLines = 20
	maxOutputBytes = 2 << 10
	// tailBytes is how much raw output a tail keeps. Colour codes can make up most of it.
	tailBytes = 8 * maxOutputBytes
)

// tail keeps the end of a stream in constant memory. It is safe for concurrent use.
type tail struct {
	mu  sync.Mutex
	end []byte
}

func (t *tail) add(p []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p = p[max(0, len(p)-tailBytes):]
	kept := t.end[max(0, len(t.end)+len(p)-tailBytes):]
	t.end = append(append(t.end[:0], kept...), p...)
}

// controlSequence matches the sequences with which programs colour text, move the cursor and select a
// character set. "tput sgr0" does the first and the last.
var controlSequence = regexp.MustCompile(`\x1b\[[0-?]*[ -/]*[@-~]|\x1b[ -/]+[0-~]|\x1b[78]|[\x0e\x0f]`)

// text returns the last lines as valid UTF-8 without control characters, except tabs and newlines.
func (t *tail) text() string {
	t.mu.Lock()
	defer t.mu.Unlock()

	lines := strings.Split(strings.TrimRight(controlSequence.ReplaceAllString(string(t.end), ""), " \t\r\n"), "\n")
	lines = lines[max(0, len(lines)-maxOutputLines):]
	for i, line := range lines {
		// A progress bar redraws its line after a carriage return, so only the last version counts.
		line = strings.TrimRight(line, "\r")
		lines[i] = strings.Map(withoutControl, line[strings.LastIndexByte(line, '\r')+1:])
	}

	text := strings.Join(lines, "\n")
	start := max(0, len(text)-maxOutputBytes)
	for start < len(text) && !utf8.RuneStart(text[start]) {
		start++
	}
	return text[start:]
}

func withoutControl(r rune) rune {
	if unicode.IsControl(r) && r != '\t' {
		return utf8.RuneError
	}
	return r
}
