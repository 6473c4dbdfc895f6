package locks

import (
	"errors"
	"fmt"

	"github.com/alecthomas/kong"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// HandoverCmd hands a held lock over.
type HandoverCmd struct {
	Name cmdutil.Name `arg:"" predictor:"lock" help:"Name of the lock."`
	To   string       `required:"" placeholder:"OWNER" help:"Owner of the waiting client that gets the lock next."`
	cmdutil.LockKeyFlags
	cmdutil.ClientFlags
}

// AfterApply decides which of two flags counts.
func (*HandoverCmd) AfterApply(ctx *kong.Context) error { return cmdutil.ResolveKeyFlags(ctx) }

// Help shows an example.
func (*HandoverCmd) Help() string {
	return `Ends the hold and gives the lock to the first waiting client of that owner, ahead of all others. If no client of that owner
waits, nothing changes. If the key does not hold the lock, or no longer, the exit code is 4.

Examples:

    doubledutch handover backups --to worker-8 --key-file key
    DOUBLEDUTCH_KEY=$KEY doubledutch handover backups --to worker-8`
}

// Run hands the lock over.
func (h *HandoverCmd) Run(c *cmdutil.Console) error {
	key, err := h.LoadLockKey(c.In)
	if err != nil {
		return err
	}
	if key == "" {
		return exitcode.With(exitcode.Usage, errors.New("no key: give it with --key-file or in DOUBLEDUTCH_KEY"))
	}
	r := cmdutil.Request{Method: "POST", Path: h.Name.Path("locks") + "/handover", Body: map[string]any{"key": key, "to": h.To}}
	return h.Report(c, r, &struct{}{}, func() string { return fmt.Sprintf("handed %q over to %s", h.Name, cmdutil.Printable(h.To)) })
}
