package locks

import (
	"fmt"
	"strconv"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// claimArgs has the arguments of commands that need the key of a claim.
type claimArgs struct {
	Name cmdutil.Name   `arg:"" predictor:"task" help:"Name of the task."`
	Key  cmdutil.Secret `arg:"" optional:"" env:"DOUBLEDUTCH_KEY" help:"The key that claim printed, or - to read it from standard input. Other users of this machine can see command lines: prefer the variable or -."`
	cmdutil.ClientFlags
}

// post sends body and the key to one of the task's resources.
func (h *claimArgs) post(c *cmdutil.Console, what string, body map[string]any, say func(*taskResponse) string) (err error) {
	if body["key"], err = (&leaseArgs{Key: h.Key}).key(c.In); err != nil {
		return err
	}
	var a taskResponse
	return h.Report(c, cmdutil.Request{Method: "POST", Path: h.Name.Path("tasks") + what, Body: body}, &a, func() string { return say(&a) })
}

// taskCompleteCmd reports the end.
type taskCompleteCmd struct {
	claimArgs
	Result string `placeholder:"TEXT" help:"What came of it, for those who wait or ask later."`
}

// Help shows how a script uses it.
func (*taskCompleteCmd) Help() string {
	return `If the claim was lost, nothing changes and the exit code is 4.

Examples:

    doubledutch task complete migrate-42 "$KEY" --result "schema is at 42"`
}

// Run reports it.
func (t *taskCompleteCmd) Run(c *cmdutil.Console) error {
	return t.post(c, "/complete", map[string]any{"result": t.Result}, func(*taskResponse) string { return fmt.Sprintf("completed %q", t.Name) })
}

// taskFailCmd reports a failed attempt.
type taskFailCmd struct {
	claimArgs
	Error string `placeholder:"TEXT" help:"What went wrong."`
}

// Help shows how a script uses it.
func (*taskFailCmd) Help() string {
	return `If the claim was lost, nothing changes and the exit code is 4.

Examples:

    doubledutch task fail migrate-42 "$KEY" --error "the database is read-only"`
}

// Run reports it.
func (t *taskFailCmd) Run(c *cmdutil.Console) error {
	return t.post(c, "/fail", map[string]any{"error": t.Error}, func(a *taskResponse) string {
		text := fmt.Sprintf("failed %q: it is %s now", t.Name, a.Status)
		if a.ClaimableIn != nil {
			text += ", and can be claimed in " + cmdutil.FormatSeconds(*a.ClaimableIn)
		}
		return text
	})
}

// taskRenewCmd renews a claim.
type taskRenewCmd struct {
	claimArgs
	TTL      cmdutil.PositiveDuration `name:"ttl" placeholder:"DURATION" help:"New lifetime (default: the one it has)."`
	Progress *string                  `placeholder:"TEXT" help:"How far the task is, for others to see."`
}

// Help shows how a script uses it.
func (*taskRenewCmd) Help() string {
	return `If the claim was lost, the exit code is 4: stop working.

Examples:

    doubledutch task renew migrate-42 "$KEY" --progress "3 of 7 tables"`
}

// Run renews the claim.
func (t *taskRenewCmd) Run(c *cmdutil.Console) error {
	body := map[string]any{}
	if t.TTL > 0 {
		body["ttl"] = t.TTL.Seconds()
	}
	if t.Progress != nil {
		body["progress"] = *t.Progress
	}
	return t.post(c, "/renew", body, func(a *taskResponse) string {
		return fmt.Sprintf("renewed %q: expires in %s", t.Name, cmdutil.FormatSeconds(a.ExpiresIn))
	})
}

// taskForgetCmd forgets a record.
type taskForgetCmd struct {
	Name  cmdutil.Name `arg:"" predictor:"task" help:"Name of the task."`
	Token uint64       `env:"DOUBLEDUTCH_FORGET_TOKEN" placeholder:"TOKEN" help:"Forget it only if this is its newest token. Needed for a running task."`
	cmdutil.ClientFlags
}

// Help shows an example.
func (*taskForgetCmd) Help() string {
	return `Examples:

    doubledutch task forget migrate-42`
}

// Run forgets it.
func (t *taskForgetCmd) Run(c *cmdutil.Console) error {
	path := t.Name.Path("tasks")
	if t.Token != 0 {
		path += "?token=" + strconv.FormatUint(t.Token, 10)
	}
	return t.Report(c, cmdutil.Request{Method: "DELETE", Path: path}, &struct{}{}, func() string { return fmt.Sprintf("forgot %q", t.Name) })
}

// taskSettleCmd decides about a task.
type taskSettleCmd struct {
	Name    cmdutil.Name `arg:"" predictor:"task" help:"Name of the task."`
	Verdict string       `arg:"" enum:"done,failed,retry" help:"done, failed or retry (the task can be claimed again)."`
	Token   uint64       `required:"" env:"DOUBLEDUTCH_SETTLE_TOKEN" placeholder:"TOKEN" help:"The token of the attempt, as \"task show\" prints it."`
	Result  string       `placeholder:"TEXT" help:"With done: the result."`
	Error   string       `placeholder:"TEXT" help:"With failed or retry: what went wrong."`
	cmdutil.ClientFlags
}

// Help shows an example.
func (*taskSettleCmd) Help() string {
	return `Examples:

    doubledutch task settle payout-17 done --token 42 --result "seen in the bank statement"`
}

// Run settles it.
func (t *taskSettleCmd) Run(c *cmdutil.Console) error {
	body := map[string]any{"verdict": t.Verdict, "token": t.Token}
	if t.Result != "" {
		body["result"] = t.Result
	}
	if t.Error != "" {
		body["error"] = t.Error
	}
	var a taskResponse
	return t.Report(c, cmdutil.Request{Method: "POST", Path: t.Name.Path("tasks") + "/settle", Body: body}, &a, func() string {
		return fmt.Sprintf("settled %q: it is %s now", t.Name, a.Status)
	})
}
