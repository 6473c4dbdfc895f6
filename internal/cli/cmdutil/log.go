package cmdutil

import (
	"bytes"
	"io"
	"log/slog"
	"os"
	"time"

	"golang.org/x/term"
)

// NewLogger returns the server's logger. The format "auto" selects text on a terminal and JSON
// elsewhere.
func NewLogger(w io.Writer, level, format string) *slog.Logger {
	var minLevel slog.Level
	_ = minLevel.UnmarshalText([]byte(level)) // validated by the flag
	options := &slog.HandlerOptions{Level: minLevel, ReplaceAttr: readableDuration}

	inJSON := format == "json" || (format == "auto" && !IsTerminal(w))
	loggerTo := func(w io.Writer) *slog.Logger {
		if inJSON {
			return slog.New(slog.NewJSONHandler(w, options))
		}
		return slog.New(slog.NewTextHandler(w, options))
	}

	return loggerTo(newLogWriter(w, func(lines int64) []byte {
		var b bytes.Buffer
		log := loggerTo(&b)
		log.Warn("dropped log lines because stderr was blocked", "lines", lines)
		return b.Bytes()
	}))
}

// readableDuration formats durations as 12.4ms. In JSON they would otherwise be nanoseconds.
func readableDuration(_ []string, a slog.Attr) slog.Attr {
	if a.Value.Kind() == slog.KindDuration {
		a.Value = slog.StringValue(threeDigits(a.Value.Duration()).String())
	}
	return a
}

// threeDigits rounds d to three significant digits, or to seconds if that is more precise.
func threeDigits(d time.Duration) time.Duration {
	unit := time.Duration(1)
	for d.Abs()/unit >= 1000 && unit < time.Second {
		unit *= 10
	}
	return d.Round(unit)
}

// IsTerminal reports whether w is a terminal.
func IsTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}
