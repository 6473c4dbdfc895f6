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

// WatchCmd streams events.
type WatchCmd struct {
	Name   string `arg:"" optional:"" predictor:"lock" help:"Name of the lock, or of the task with --tasks (default: all)."`
	Prefix bool   `help:"Watch all names that start with <name>."`
	Tasks  bool   `help:"Watch tasks instead of locks."`
	cmdutil.ClientFlags
}

func (*WatchCmd) Help() string {
	return `Prints one line for each new event until it is interrupted. After a lost connection, it
resumes where it stopped. A "missed" line means that some events could not be delivered.

Examples:

    doubledutch watch
    doubledutch watch backups
    doubledutch watch --tasks --prefix nightly/ --json`
}

func (w *WatchCmd) Run(c *cmdutil.Console) error {
	one, all := dd.OfLock, dd.OfLocks
	if w.Tasks {
		one, all = dd.OfTask, dd.OfTasks
	}
	what := all(w.Name)
	switch {
	case w.Name == "" && w.Prefix:
		return exitcode.With(exitcode.Usage, errors.New("--prefix needs a name to use as the prefix"))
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
				text = fmt.Sprintf(`{"id":%q,"event":%q,"data":%s}`, e.ID, e.Kind, cmdutil.PrintableJSON(cmp.Or(e.Data, "{}")))
			}
			_, err := fmt.Fprintln(c.Out, text)
			return err
		})
	})
}

// follow calls do with each event, starting with EventBegan. It fails immediately if no server is
// reachable at the start.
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

// eventLine formats an event as one line.
func eventLine(e *dd.Event) string {
	at := e.At
	if at.IsZero() {
		at = time.Now()
	}
	words := []string{at.UTC().Format("15:04:05.000"), cmdutil.Cell(e.Kind)}
	if e.Kind == dd.EventMissed {
		return strings.Join(append(words, "some events were not delivered; check the current state"), "  ")
	}
	words = append(words, cmdutil.Cell(e.Name))
	if e.Token != 0 {
		words = append(words, "token "+strconv.FormatUint(e.Token, 10))
	}
	if e.Tree {
		words = append(words, "tree")
	}
	for _, x := range []struct{ name, text string }{
		{"owner", (&cmdutil.Caller{Owner: e.Owner, Identity: e.Identity}).Label()},
		{"metadata", e.Metadata},
		{"head_start", headStartText(e.HeadStart.Seconds())},
		{"status", e.Status},
		{"revision", cmdutil.FormatRevision(e.Revision)},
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
