package locks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	dd "github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/client/values"
	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// WatchCmd prints what happens.
type WatchCmd struct {
	Name   string `arg:"" optional:"" predictor:"lock" help:"Name of the lock, or of the task with --tasks (default: all)."`
	Prefix bool   `help:"All whose names begin with this."`
	Tasks  bool   `help:"Tasks instead of locks."`
	cmdutil.ClientFlags
}

// Help shows an example.
func (*WatchCmd) Help() string {
	return `Prints a line for each event from now on, until it is interrupted. After a lost connection it continues where it stopped. A
line with "missed" means that some events are lost.

Examples:

    doubledutch watch
    doubledutch watch backups
    doubledutch watch --tasks --prefix nightly/ --json`
}

// Run follows the events.
func (w *WatchCmd) Run(c *cmdutil.Console) error {
	one, all := dd.OfLock, dd.OfLocks
	if w.Tasks {
		one, all = dd.OfTask, dd.OfTasks
	}
	what := all(w.Name)
	switch {
	case w.Name == "" && w.Prefix:
		return exitcode.With(exitcode.Usage, errors.New("--prefix needs a name to begin with"))
	case w.Name != "" && !w.Prefix:
		if err := values.CheckName(w.Name); err != nil {
			return exitcode.With(exitcode.Usage, err)
		}
		what = one(w.Name)
		if !w.Tasks {
			warnIfList(c, cmdutil.Name(w.Name))
		}
	}
	return w.Connect(c, func(ctx context.Context, server *cmdutil.Client) error {
		return follow(ctx, server, what, func(e *dd.Event) error {
			if e.Kind == dd.EventBegan {
				return nil
			}
			text := eventLine(e)
			if w.JSON {
				text = fmt.Sprintf(`{"id":%q,"event":%q,"data":%s}`, e.ID, e.Kind, cmp.Or(e.Data, "{}"))
			}
			_, err := fmt.Fprintln(c.Out, text)
			return err
		})
	})
}

// follow calls do with each event, also with the first, EventBegan. If no server answers at the beginning, it fails at once.
func follow(ctx context.Context, c *cmdutil.Client, what dd.WatchOption, do func(*dd.Event) error) error {
	if _, err := c.Do(ctx, cmdutil.Request{Path: "/v1/cluster/id"}); exitcode.Of(err) == exitcode.Unavailable {
		return err
	}
	for e, err := range c.Watch(ctx, what) {
		if err != nil {
			return cmdutil.Explain(err)
		}
		if err := do(&e); err != nil {
			return err
		}
	}
	return nil
}

// eventLine is an event as a person reads it.
func eventLine(e *dd.Event) string {
	at := e.At
	if at.IsZero() {
		at = time.Now()
	}
	words := []string{at.UTC().Format("15:04:05.000"), cmdutil.Cell(e.Kind)}
	if e.Kind == dd.EventMissed {
		return strings.Join(append(words, "some events are lost; look at the present state"), "  ")
	}
	words = append(words, cmdutil.Cell(e.Name))
	if e.Token != 0 {
		words = append(words, "token "+strconv.FormatUint(e.Token, 10))
	}
	for _, x := range []struct{ name, text string }{
		{"owner", (&cmdutil.Caller{Owner: e.Owner, Identity: e.Identity}).Label()},
		{"metadata", e.Metadata},
		{"status", e.Status},
		{"progress", e.Progress},
		{"result", e.Result},
		{"error", e.Error},
		{"by", e.By},
		{"reason", e.Reason},
	} {
		if x.text != "" {
			words = append(words, x.name+"="+strconv.Quote(cmdutil.Printable(x.text)))
		}
	}
	return strings.Join(words, "  ")
}
