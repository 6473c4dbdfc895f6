package locks

import (
	"fmt"
	"strconv"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// LimitCmd says how many clients a lock lets in.
type LimitCmd struct {
	Set limitSetCmd `cmd:"" help:"Set how many slots a lock has, whatever its clients say."`
	Ls  limitLsCmd  `cmd:"" help:"List limits."`
	Rm  limitRmCmd  `cmd:"" help:"Remove a limit."`
}

// limitResponse is what the server says of a limit.
type limitResponse struct {
	Name        string  `json:"name"`
	Slots       uint32  `json:"slots"`
	Per         float64 `json:"per"` // seconds
	Taken       uint64  `json:"taken"`
	QueueLength int     `json:"queue_length"`
}

// limitSetCmd sets a limit.
type limitSetCmd struct {
	Name  cmdutil.Name             `arg:"" predictor:"lock" help:"Name of the lock."`
	Slots uint32                   `arg:"" help:"How many slots it has."`
	Per   cmdutil.PositiveDuration `placeholder:"DURATION" help:"Let each slot come back after this time, not at the release: a rate."`
	cmdutil.ClientFlags
}

// Help shows what follows.
func (*limitSetCmd) Help() string {
	return `The limit counts for all clients, and stays while nobody uses the lock. A higher limit lets waiting clients in at once. A lower limit
takes nothing from anybody: new clients get in when enough slots are free.

Examples:

    doubledutch limit set gpu 4
    doubledutch limit set api/github 5000 --per 1h`
}

// Run sets the limit.
func (l *limitSetCmd) Run(c *cmdutil.Console) error {
	body := map[string]any{"slots": l.Slots}
	if l.Per > 0 {
		body["per"] = l.Per.Seconds()
	}
	var now limitResponse
	return l.Report(c, cmdutil.Request{Method: "PUT", Path: l.Name.Path("limits"), Body: body}, &now, func() string {
		return fmt.Sprintf("%q has %d slots%s, %d of them taken", l.Name, now.Slots, perText(now.Per), now.Taken)
	})
}

// limitRmCmd removes a limit.
type limitRmCmd struct {
	Name cmdutil.Name `arg:"" predictor:"lock" help:"Name of the lock."`
	cmdutil.ClientFlags
}

// Help shows an example.
func (*limitRmCmd) Help() string {
	return `The lock keeps its slots until nobody uses it. After that, its first client says how many there are.

Example:

    doubledutch limit rm api/github`
}

// Run removes the limit.
func (l *limitRmCmd) Run(c *cmdutil.Console) error {
	return l.Report(c, cmdutil.Request{Method: "DELETE", Path: l.Name.Path("limits")}, &struct{}{}, func() string {
		return fmt.Sprintf("removed the limit of %q", l.Name)
	})
}

// limitLsCmd lists limits.
type limitLsCmd struct {
	Prefix string `arg:"" optional:"" predictor:"lock" help:"Only locks whose names begin with this."`
	cmdutil.ClientFlags
}

// Help shows an example.
func (*limitLsCmd) Help() string {
	return `Examples:

    doubledutch limit ls
    doubledutch limit ls api/ --json`
}

// Run lists the limits.
func (l *limitLsCmd) Run(c *cmdutil.Console) error {
	t := cmdutil.NewTable(c.Out, 0)
	t.Row("LOCK", "SLOTS", "TAKEN", "WAITING")
	return list(&l.ClientFlags, c, "limits", l.Prefix, 0, t, (*limitResponse).cells)
}

func (a *limitResponse) cells() []string {
	slots := strconv.FormatUint(uint64(a.Slots), 10) + perText(a.Per)
	return []string{cmdutil.Cell(a.Name), slots, strconv.FormatUint(a.Taken, 10), strconv.Itoa(a.QueueLength)}
}
