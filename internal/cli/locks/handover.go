package locks

import (
	"errors"
	"fmt"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// HandoverCmd passes a held lock to a specific waiter.
type HandoverCmd struct {
	Name cmdutil.Name `arg:"" predictor:"lock" help:"Name of the lock."`
	To   string       `required:"" placeholder:"OWNER" help:"Owner of the waiter that gets the lock."`
	cmdutil.LockKeyFlags
	cmdutil.ClientFlags
}

func (*HandoverCmd) Help() string {
	return `Releases the lock and grants it to that owner's first waiter, ahead of the rest of the
queue. If the owner has no waiter, nothing changes. If the lock key does not hold the lock, the exit
code is 4.

Examples:

    doubledutch handover backups --to worker-8 --key-file key
    DOUBLEDUTCH_KEY=$KEY doubledutch handover backups --to worker-8`
}

func (h *HandoverCmd) Run(console *cmdutil.Console) error {
	key, err := h.LoadLockKey(console.In)
	if err != nil {
		return err
	}
	if key == "" {
		return exitcode.With(exitcode.Usage, errors.New("no lock key; pass it with --key-file or in DOUBLEDUTCH_KEY"))
	}

	req := cmdutil.Request{
		Method: "POST",
		Path:   h.Name.Path("locks") + "/handover",
		Body:   map[string]any{"key": key, "to": h.To},
	}
	return h.Report(console, req, &struct{}{}, func() string {
		return fmt.Sprintf("handed %q over to %s", h.Name, cmdutil.Printable(h.To))
	})
}
