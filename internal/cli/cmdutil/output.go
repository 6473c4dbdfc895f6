package cmdutil

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"time"
)

// ShellQuote protects a path from the shell.
func ShellQuote(s string) string {
	if strings.Trim(s, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-") == "" {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// Caller is a client: Owner is the name that it gives itself, Identity what the server has verified.
type Caller struct {
	Owner    string `json:"owner"`
	Identity string `json:"identity"`
}

// Label is a client as people read it: ann (ci-web).
func (w *Caller) Label() string {
	if w.Owner == "" || w.Identity == "" {
		return w.Owner + w.Identity
	}
	return w.Owner + " (" + w.Identity + ")"
}

// FormatTime is a time of day on this machine, to the second, with the date.
func FormatTime(t time.Time) string { return t.Local().Format("2006-01-02 15:04:05") }

// FormatTimeNear is clock, without the date if other is on the same day.
func FormatTimeNear(t, other time.Time) string {
	if t.Local().Format(time.DateOnly) == other.Local().Format(time.DateOnly) {
		return t.Local().Format(time.TimeOnly)
	}
	return FormatTime(t)
}

// OwnerName is an owner in a sentence.
func OwnerName(owner string) string {
	if owner == "" {
		return "somebody"
	}
	return owner
}

// PrintJSON prints v indented, with a newline.
func PrintJSON(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

// PrintRawJSON prints a JSON answer as the server gave it, indented.
func PrintRawJSON(w io.Writer, raw []byte) error {
	var b bytes.Buffer
	if err := json.Indent(&b, bytes.TrimSpace(raw), "", "  "); err != nil {
		return fmt.Errorf("the server's answer is not JSON: %w", err)
	}
	b.WriteByte('\n')
	_, err := w.Write(b.Bytes())
	return err
}

// Decode reads an answer. It ignores members that this program does not know: the server may be newer.
func Decode(raw []byte, into any) error {
	if err := json.Unmarshal(raw, into); err != nil {
		return fmt.Errorf("cannot read the server's answer: %w", err)
	}
	return nil
}

// FormatSeconds is a number of seconds as a person reads it: 350ms, 12s, 3m05s, 2h10m, 5d3h.
func FormatSeconds(seconds float64) string {
	d := time.Duration(math.Max(seconds, 0) * float64(time.Second))
	switch {
	case d < time.Second:
		return strconv.FormatInt(d.Round(time.Millisecond).Milliseconds(), 10) + "ms"
	case d < time.Minute:
		return strconv.FormatInt(int64(d.Seconds()), 10) + "s"
	case d < time.Hour:
		return fmt.Sprintf("%dm%02ds", int(d.Minutes()), int(d.Seconds())%60)
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh%02dm", int(d.Hours()), int(d.Minutes())%60)
	default:
		return fmt.Sprintf("%dd%dh", int(d.Hours())/24, int(d.Hours())%24)
	}
}

// Cell is text as a table shows it: on one line, without control characters, and a dash for nothing.
func Cell(text string) string {
	if text == "" {
		return "-"
	}
	return Printable(text)
}

// Printable replaces the control characters in a text, since a text of other clients must not control the terminal. Persian and many emoji need the
// two that join letters or keep them apart.
func Printable(text string) string {
	return strings.Map(func(r rune) rune {
		if strconv.IsPrint(r) || r == '\u200c' || r == '\u200d' {
			return r
		}
		return '\uFFFD'
	}, text)
}

// Plural returns n followed by noun, with an s unless n is 1.
func Plural[N ~int | ~uint32 | ~uint64](n N, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}
