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

// ShellQuote quotes s for a POSIX shell, if necessary.
func ShellQuote(s string) string {
	if strings.Trim(s, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-") == "" {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// Caller identifies a client. The client chooses Owner, and the server has verified Identity.
type Caller struct {
	Owner    string `json:"owner"`
	Identity string `json:"identity"`
}

// Label returns text such as "ann (ci-web)".
func (c *Caller) Label() string {
	if c.Owner == "" || c.Identity == "" {
		return c.Owner + c.Identity
	}
	return c.Owner + " (" + c.Identity + ")"
}

// FormatTime formats t in the local time zone, to the second.
func FormatTime(t time.Time) string { return t.Local().Format("2006-01-02 15:04:05") }

// FormatTimeNear is like FormatTime, but omits the date if other is on the same day.
func FormatTimeNear(t, other time.Time) string {
	if t.Local().Format(time.DateOnly) == other.Local().Format(time.DateOnly) {
		return t.Local().Format(time.TimeOnly)
	}
	return FormatTime(t)
}

// OwnerName returns owner, or a placeholder if it is empty.
func OwnerName(owner string) string {
	if owner == "" {
		return "an unnamed client"
	}
	return owner
}

// PrintJSON prints v indented, with a newline.
func PrintJSON(w io.Writer, v any) error {
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(v); err != nil {
		return err
	}
	return PrintRawJSON(w, b.Bytes())
}

// PrintRawJSON prints a JSON response unchanged, apart from indentation and escapes.
func PrintRawJSON(w io.Writer, raw []byte) error {
	var b bytes.Buffer
	if err := json.Indent(&b, bytes.TrimSpace(raw), "", "  "); err != nil {
		return fmt.Errorf("the server's response is not JSON: %w", err)
	}
	b.WriteByte('\n')
	_, err := io.WriteString(w, PrintableJSON(b.String()))
	return err
}

// Decode decodes a response. It ignores unknown fields, because the server may be newer.
func Decode(raw []byte, into any) error {
	if err := json.Unmarshal(raw, into); err != nil {
		return undecodable(err)
	}
	return nil
}

func undecodable(err error) error { return fmt.Errorf("cannot decode the server's response: %w", err) }

// FormatSeconds formats a duration compactly: 350ms, 12s, 3m05s, 2h10m, 5d3h.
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

// Cell returns text in printable form for a table, or a dash if it is empty.
func Cell(text string) string {
	if text == "" {
		return "-"
	}
	return Printable(text)
}

// Plural returns n followed by noun, with an s unless n is 1.
func Plural[N ~int | ~uint32 | ~uint64](n N, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}
