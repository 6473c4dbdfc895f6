package cmdutil

import (
	"context"
	"fmt"
	"log/slog"
)

// clientWarnings is a log handler that prints only two of the client library's warnings: that a
// server or a proxy rejects a route, such as the one for renewals, and that a queued candidate reaches
// no server. The commands report losses themselves.
type clientWarnings struct{ console *Console }

func (h clientWarnings) Enabled(_ context.Context, level slog.Level) bool {
	return h.console != nil && level >= slog.LevelWarn
}

func (h clientWarnings) Handle(_ context.Context, record slog.Record) error {
	values := map[string]string{}
	for attr := range record.Attrs {
		values[attr.Key] = attr.Value.String()
	}

	if route := values["route"]; route != "" {
		h.console.PrintMessage([]string{fmt.Sprintf(
			"cannot renew at %s; every server and proxy must accept %s: %s", values["endpoint"], route, values["error"])})
	}
	if election := values["election"]; election != "" {
		h.console.PrintMessage([]string{fmt.Sprintf("cannot campaign for %q; still trying: %s", election, values["error"])})
	}
	return nil
}

func (h clientWarnings) WithAttrs([]slog.Attr) slog.Handler { return h }
func (h clientWarnings) WithGroup(string) slog.Handler      { return h }
