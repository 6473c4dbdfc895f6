package locks

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"

	dd "github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// taskClaimCmd claims a task.
type taskClaimCmd struct {
	Name cmdutil.Name             `arg:"" predictor:"task" help:"Name of the task."`
	TTL  cmdutil.PositiveDuration `name:"ttl" placeholder:"DURATION" help:"How long the claim lasts unless renewed (the server's default: 30s)."`
	Wait cmdutil.WaitDuration     `placeholder:"DURATION" help:"Longest time to wait until the task is done or can be claimed, or \"forever\" (default: do not wait)."`
	TaskFlags
	RetryDelay cmdutil.Duration `placeholder:"DURATION" help:"Time between a failed attempt and the next."`
	AtMostOnce bool             `help:"If the claimant is lost, nobody else gets the task until an operator settles it."`
	AtLeast    cmdutil.Duration `placeholder:"DURATION" help:"Shortest time between the end of a run and the next one."`
	Key        cmdutil.Secret   `env:"DOUBLEDUTCH_TASK_KEY" placeholder:"KEY" help:"The key to use, 32 letters and digits (default: a random one). Repeating a request with the same key is harmless."`
	Session    cmdutil.Secret   `placeholder:"ID" help:"Session that holds the claim."`
	Owner      string           `placeholder:"TEXT" help:"Who claims it, for others to see (default: user@host)."`
	Metadata   string           `placeholder:"TEXT" help:"Any text for others to see."`
	cmdutil.ClientFlags
}

// Help shows how a script uses it.
func (*taskClaimCmd) Help() string {
	return `If you get the task, the key is printed on standard output and the exit code is 0. Otherwise the exit code is 3 if somebody
else is doing the task or it cannot begin yet, 6 if it is done, and 7 if it has failed or nobody knows how it ended.

Examples:

    KEY=$(doubledutch task claim --wait 5m --ttl 1m migrate-42)
    KEY=$(doubledutch task claim --cron "30 2 * * *" --zone Europe/Zurich nightly) && nightly-job`
}

// Run claims the task.
func (t *taskClaimCmd) Run(c *cmdutil.Console) error {
	if err := t.CheckSchedule(); err != nil {
		return exitcode.With(exitcode.Usage, err)
	}
	key, err := cmdutil.ParseLockKey(t.Key.Reveal())
	if err != nil {
		return err
	}
	cmdutil.IgnoreSIGPIPE() // if nobody reads the key, the attempt is reported as failed
	return t.Connect(c, func(ctx context.Context, server *cmdutil.Client) error {
		var answer json.RawMessage
		ended := cmdutil.Explain
		if t.Wait != 0 {
			ended = ReportProgress(c, false, func(ctx context.Context) WaitStatus { return TaskStatus(ctx, server, t.Name) })
		}
		claim, done, err := server.Claim(ctx, string(t.Name), append(t.options(), dd.Key(key), dd.Answer(&answer))...)
		err = ended(err)
		if done != nil && done.LeftOut && done.Ended.IsZero() { // the answer is still that of the claim
			answer, err = server.Do(ctx, cmdutil.Request{Path: t.Name.Path("tasks")})
		}
		if answer == nil {
			return err
		}
		var a taskResponse
		if err := cmdutil.Decode(answer, &a); err != nil {
			return err
		}
		if claim == nil && a.Status == "claimed" { // the claim was lost before the key could be printed
			return err
		}
		if err := t.printResult(c, answer, &a); err != nil {
			if claim != nil {
				_ = claim.Fail(ctx, fmt.Errorf("%w: the key could not be printed", dd.ErrNotDone))
			}
			return err
		}
		return a.asExit()
	})
}

func (t *taskClaimCmd) options() []dd.TaskOption {
	options := append(t.TaskOptions(),
		dd.TTL(t.TTL.Value()), dd.RetryDelay(t.RetryDelay.Value()), dd.AtLeast(t.AtLeast.Value()),
		dd.InSessionOf(t.Session.Reveal()), dd.Owner(cmp.Or(t.Owner, DefaultOwner())), dd.Metadata(t.Metadata))
	if t.Wait >= 0 {
		options = append(options, dd.Wait(t.Wait.Value()))
	}
	if t.AtMostOnce {
		options = append(options, dd.AtMostOnce())
	}
	return options
}

func (t *taskClaimCmd) printResult(c *cmdutil.Console, answer json.RawMessage, a *taskResponse) error {
	return t.Print(c, answer, &struct{}{}, func() error {
		if a.Status != "claimed" {
			return nil // the exit code and the message say it
		}
		if _, err := fmt.Fprintln(c.Out, a.Key); err != nil {
			return fmt.Errorf("cannot print the key: %w", err)
		}
		// The key is printed, so the rest may fail.
		_, _ = fmt.Fprintf(c.Err, "claimed %q: token %d, attempt %d, expires in %s\n", t.Name, a.Token, a.Attempt, cmdutil.FormatSeconds(a.ExpiresIn))
		return nil
	})
}
