package locks

import (
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// TaskCmd groups the "task" commands.
type TaskCmd struct {
	Claim    taskClaimCmd    `cmd:"" help:"Claim a task and print the claim's lock key."`
	Complete taskCompleteCmd `cmd:"" help:"Mark a claimed task as done."`
	Fail     taskFailCmd     `cmd:"" help:"Report that an attempt has failed."`
	Renew    taskRenewCmd    `cmd:"" help:"Renew a task claim, and optionally report progress."`
	Show     taskShowCmd     `cmd:"" help:"Show the state of a task."`
	Ls       taskLsCmd       `cmd:"" help:"List tasks."`
	Forget   taskForgetCmd   `cmd:"" help:"Delete the record of a task, so that it can run again."`
	Settle   taskSettleCmd   `cmd:"" help:"Resolve a task that has failed or whose outcome is unknown."`
}

// taskResponse is a task in the HTTP API.
type taskResponse struct {
	cmdutil.Caller
	Name        string   `json:"name"`
	Status      string   `json:"status"`
	Skipped     bool     `json:"skipped"` // a scheduled run that started too late; its status is "done"
	Key         string   `json:"key"`
	Token       uint64   `json:"token"`
	Attempt     int      `json:"attempt"`
	Revision    uint64   `json:"revision"`
	Metadata    string   `json:"metadata"`
	Progress    string   `json:"progress"`
	Result      string   `json:"result"`
	Error       string   `json:"error"`
	ExpiresIn   float64  `json:"expires_in"`
	ClaimableIn *float64 `json:"claimable_in"`
	Since       string   `json:"since"`
	Ended       string   `json:"ended"`
	QueueLength int      `json:"queue_length"`
	Slot        *struct {
		Start string `json:"start"`
		End   string `json:"end"`
	} `json:"slot"`
}

// state is the status, except that it tells a skipped run from one that was done.
func (a *taskResponse) state() string {
	if a.Skipped {
		return "skipped"
	}
	return a.Status
}

// asExit returns nil if the caller has claimed the task, and otherwise an error that describes its
// state.
func (a *taskResponse) asExit() error {
	text := a.summary()
	switch a.Status {
	case "claimed":
		return nil
	case "done", "outdated":
		return exitcode.With(exitcode.TaskDone, errors.New(text))
	case "failed", "unknown":
		return exitcode.With(exitcode.TaskFailed, errors.New(text))
	}
	return exitcode.With(exitcode.Held, errors.New(text))
}

// summary describes the state of the task in one line.
func (a *taskResponse) summary() string {
	who := ""
	if by := a.Label(); by != "" {
		who = " by " + by
	}
	switch a.Status {
	case "running":
		text := fmt.Sprintf("the task is running, attempt %d%s; the claim expires in %s unless renewed", a.Attempt, who, cmdutil.FormatSeconds(a.ExpiresIn))
		if a.Progress != "" {
			text += "; " + a.Progress
		}
		return text
	case "done":
		if a.Skipped {
			return a.Result
		}
		if a.Result == "" {
			return "the task is done" + who
		}
		return "the task is done" + who + ": " + a.Result
	case "outdated":
		return OutdatedText(a.Revision)
	case "failed":
		return fmt.Sprintf("the task has failed after %d attempts: %s", a.Attempt, cmdutil.Cell(a.Error))
	case "unknown":
		return "the outcome of the task is unknown, because the claim" + who + " was lost; resolve it with \"doubledutch task settle\""
	case "open":
		text := "the task is open"
		if a.ClaimableIn != nil {
			text += " and can be claimed in " + cmdutil.FormatSeconds(*a.ClaimableIn)
		}
		if a.Error != "" {
			text += "; its last attempt failed: " + a.Error
		}
		return text
	}
	return "the task is " + a.Status
}

// OutdatedText explains that a claim was not granted because of the given newer revision.
func OutdatedText(newer uint64) string {
	return fmt.Sprintf("this revision is outdated: revision %d of the task has already started", newer)
}

// revisionText formats a revision, or returns "" if there is none.
func revisionText(revision uint64) string {
	if revision == 0 {
		return ""
	}
	return strconv.FormatUint(revision, 10)
}

type taskShowCmd struct {
	Name   cmdutil.Name `arg:"" predictor:"task" help:"Name of the task."`
	Result bool         `help:"Print only the result. If the task is not done, exit as \"task claim\" would."`
	cmdutil.ClientFlags
}

func (*taskShowCmd) Help() string {
	return `Examples:

    doubledutch task show nightly
    RESULT=$(doubledutch task show --result migrate-42)`
}

func (t *taskShowCmd) Run(c *cmdutil.Console) error {
	var a taskResponse
	return t.Show(c, cmdutil.Request{Path: t.Name.Path("tasks")}, &a, func() error {
		switch {
		case t.Result && a.Status == "done":
			_, err := fmt.Fprintln(c.Out, cmdutil.PrintableOnTerminal(c.Out, a.Result))
			return err
		case t.Result:
			return a.asExit()
		}
		return printTask(c.Out, &a)
	})
}

// printTask prints all fields of a task.
func printTask(w io.Writer, a *taskResponse) error {
	t := cmdutil.NewTable(w, cmdutil.LastColumn)
	t.Line(cmdutil.Cell(a.Name) + ": " + cmdutil.Printable(a.summary()))
	t.Line("")
	for _, row := range [][2]string{
		{"STATUS", a.state()},
		{"REVISION", revisionText(a.Revision)},
		{"ATTEMPT", strconv.Itoa(a.Attempt)},
		{"TOKEN", strconv.FormatUint(a.Token, 10)},
		{"OWNER", a.Label()},
		{"METADATA", a.Metadata},
		{"SINCE", a.Since},
		{"ENDED", a.Ended},
		{"PROGRESS", a.Progress},
		{"ERROR", a.Error},
		{"WAITING", strconv.Itoa(a.QueueLength)},
	} {
		if row[1] != "" {
			t.Row(row[0], cmdutil.Cell(row[1]))
		}
	}
	if a.Slot != nil {
		t.Row("PERIOD", cmdutil.Cell(a.Slot.Start+" to "+a.Slot.End))
	}
	return t.Done()
}

type taskLsCmd struct {
	Prefix string `arg:"" optional:"" predictor:"task" help:"List only tasks whose names start with this prefix."`
	cmdutil.ClientFlags
}

func (*taskLsCmd) Help() string {
	return `Examples:

    doubledutch task ls
    doubledutch task ls nightly/ --json`
}

func (t *taskLsCmd) Run(c *cmdutil.Console) error {
	tab := cmdutil.NewTable(c.Out, 0, 3)
	tab.Row("TASK", "STATUS", "ATTEMPT", "OWNER", "TOKEN", "WAITING", "REVISION")
	return list(&t.ClientFlags, c, "tasks", prefixQuery(t.Prefix), 0, tab, (*taskResponse).cells)
}

func (a *taskResponse) cells() []string {
	return []string{
		cmdutil.Cell(a.Name), cmdutil.Cell(a.state()), strconv.Itoa(a.Attempt), cmdutil.Cell(a.Label()),
		strconv.FormatUint(a.Token, 10), strconv.Itoa(a.QueueLength), cmdutil.Cell(revisionText(a.Revision)),
	}
}
