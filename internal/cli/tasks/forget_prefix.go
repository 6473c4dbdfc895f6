package tasks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	dd "github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

const (
	// forgetBatch is how many deletions are in flight. They share a disk write, and are few enough to
	// leave room in each log entry for other clients' commands.
	forgetBatch = 16
	// redrawInterval is the shortest time between two updates of the progress line.
	redrawInterval = 200 * time.Millisecond
	eraseLine      = "\r\x1b[K"
)

// forgetByPrefix runs "task forget --prefix".
func (t *forgetCmd) forgetByPrefix(console *cmdutil.Console) error {
	return t.Connect(console, func(ctx context.Context, server *cmdutil.Client) error {
		s := sweep{
			server:      server,
			endedBefore: time.Now().Add(-t.OlderThan.Value()),
			dryRun:      t.DryRun,
			names:       io.Discard,
			progress:    io.Discard,
		}
		summary := console.Out
		if t.DryRun && !t.JSON {
			s.names = console.Out
			summary = console.Err
		}
		if cmdutil.IsTerminal(console.Err) && !cmdutil.IsTerminal(s.names) {
			s.progress = console.Err
		}

		if t.DryRun { // users mistake "3m" for three months
			_, _ = fmt.Fprintln(console.Err, "selecting done tasks that ended before", cmdutil.FormatTime(s.endedBefore))
		}

		err := s.run(ctx, string(t.Name))
		switch {
		case err != nil && t.DryRun:
			return err
		case err != nil:
			return fmt.Errorf("%s, and then stopped: %w", s.summary(), err)
		case t.JSON:
			return cmdutil.PrintJSON(console.Out, map[string]any{"count": s.count, "examined": s.examined, "dry_run": t.DryRun})
		}
		_, err = fmt.Fprintln(summary, s.summary())
		return err
	})
}

// A sweep deletes old records while it lists them, so it holds only one page in memory.
type sweep struct {
	server      *cmdutil.Client
	endedBefore time.Time
	dryRun      bool
	names       io.Writer // gets the names that a dry run selects
	progress    io.Writer // gets a line that is redrawn

	batch           []cmdutil.Request // deletions that have not been sent
	examined, count int               // records listed; records deleted, or selected by a dry run
	drawn           time.Time
}

func (s *sweep) run(ctx context.Context, prefix string) error {
	defer s.draw("")
	err := cmdutil.EachItem(ctx, s.server, "tasks", cmdutil.PrefixQuery(prefix), 0, func(task *taskResponse) error {
		s.examined++
		if time.Since(s.drawn) >= redrawInterval {
			s.draw(s.summary() + " so far")
		}
		if !s.selects(task) {
			return nil
		}
		return s.forget(ctx, task)
	})
	if err != nil {
		return err
	}
	return s.flush(ctx)
}

// selects reports whether task runs only once, and succeeded long enough ago. The record of any other
// task still protects something: a scheduled run, the order of revisions, or an outcome that an
// operator has to see.
func (s *sweep) selects(task *taskResponse) bool {
	runsOnce := task.Schedule == nil && task.Slot == nil && task.Revision == 0
	isDone := task.Status == "done" && task.Token != 0 && task.QueueLength == 0
	isOld := !task.Ended.IsZero() && task.Ended.Before(s.endedBefore)
	return runsOnce && isDone && isOld
}

// forget deletes task with the next batch, unless it has had another attempt since it was listed.
func (s *sweep) forget(ctx context.Context, task *taskResponse) error {
	if s.dryRun {
		s.count++
		_, err := fmt.Fprintln(s.names, cmdutil.Cell(task.Name))
		return err
	}

	s.batch = append(s.batch, forgetRequest(cmdutil.Name(task.Name), task.Token))
	if len(s.batch) < forgetBatch {
		return nil
	}
	return s.flush(ctx)
}

// flush sends the batch. A record that has gone or changed is no error.
func (s *sweep) flush(ctx context.Context) error {
	var forgotten atomic.Int64
	var requests errgroup.Group
	for _, req := range s.batch {
		requests.Go(func() error {
			_, err := s.server.Do(ctx, req)
			switch problem, rejected := errors.AsType[*dd.Problem](err); {
			case err == nil:
				forgotten.Add(1)
			case rejected && (problem.Code == "no_task" || problem.Code == "task_changed"):
				return nil
			}
			return err
		})
	}

	err := requests.Wait()
	s.count += int(forgotten.Load())
	s.batch = s.batch[:0]
	return err
}

func (s *sweep) summary() string {
	verb := "forgot"
	if s.dryRun {
		verb = "would forget"
	}
	return fmt.Sprintf("%s %d of %s", verb, s.count, cmdutil.Plural(s.examined, "task"))
}

// draw replaces the progress line.
func (s *sweep) draw(line string) {
	_, _ = io.WriteString(s.progress, eraseLine+line)
	s.drawn = time.Now()
}
