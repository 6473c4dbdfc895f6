package locks

import (
	"cmp"
	"fmt"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// AskCmd asks the holders of a lock to make way.
type AskCmd struct {
	Name   cmdutil.Name             `arg:"" predictor:"lock" help:"Name of the lock."`
	Reason string                   `required:"" placeholder:"TEXT" help:"Why, for the holder and for everybody who looks at the lock."`
	Owner  string                   `placeholder:"TEXT" help:"Who asks (default: user@host)."`
	Within cmdutil.PositiveDuration `default:"60s" placeholder:"DURATION" help:"How soon the holder is asked to release the lock (default ${default})."`
	cmdutil.ClientFlags
}

// Help says what the holder does.
func (*AskCmd) Help() string {
	return `The holder learns of it at its next renewal, or at once if it follows the events of the lock. What it does then is up to the
holder. Repeating the same request changes nothing. If nobody holds the lock, the exit code is 4.

Example:

    doubledutch ask backups --reason "the disk is to be replaced" --within 5m`
}

// askRequest is the body of the request.
type askRequest struct {
	Owner  string  `json:"owner,omitempty"`
	Reason string  `json:"reason"`
	Within float64 `json:"within"`
}

// Run asks.
func (a *AskCmd) Run(c *cmdutil.Console) error {
	body := &askRequest{Owner: cmp.Or(a.Owner, DefaultOwner()), Reason: a.Reason, Within: a.Within.Seconds()}
	var asked struct {
		Holder      *holderResponse `json:"holder"`
		HolderCount int             `json:"holder_count"`
	}
	err := a.Report(c, cmdutil.Request{Method: "POST", Path: a.Name.Path("locks") + "/ask", Body: body}, &asked, func() string {
		who := "the holder"
		if asked.Holder != nil {
			who = cmdutil.Printable(cmdutil.OwnerName(asked.Holder.Label()))
		}
		if asked.HolderCount > 1 {
			who += fmt.Sprintf(" and %d more", asked.HolderCount-1)
		}
		return fmt.Sprintf("asked %s to make way within %s", who, cmdutil.FormatSeconds(a.Within.Seconds()))
	})
	if exitcode.Of(err) == exitcode.NotHeld {
		warnIfList(c, a.Name)
	}
	return err
}
