package admin

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// clusterWaitCmd is for scripts that restart one node after the other.
type clusterWaitCmd struct {
	Within cmdutil.Duration `default:"5m" placeholder:"DURATION" help:"For how long to wait at most (default ${default})."`
	Linger cmdutil.Duration `placeholder:"DURATION" help:"Once they are there, wait for so long before success."`
	cmdutil.ClientFlags
}

// clusterPollInterval is the time between two looks at the members.
const clusterPollInterval = 500 * time.Millisecond

// Help shows examples.
func (*clusterWaitCmd) Help() string {
	return `Every member has to answer, to vote, and to know what the asked node knew at the beginning. The exit code is 5 if one does not in time.

In Kubernetes each pod runs this before it stops, so that an update does not take the majority away while another pod is missing. Pods that
all stop at once see each other for as long as they --linger, and do not wait.

Examples:

    systemctl restart doubledutch && doubledutch cluster wait    # then the next machine
    doubledutch cluster wait --within 1h --linger 5s`
}

// Run asks one node again and again.
func (w *clusterWaitCmd) Run(c *cmdutil.Console) error {
	return w.Connect(c, func(ctx context.Context, server *cmdutil.Client) error {
		if err := w.await(ctx, server); err != nil {
			return err
		}
		if err := cmdutil.Sleep(ctx, w.Linger.Value()); err != nil {
			return err
		}
		return w.Print(c, json.RawMessage(`{"complete": true}`), &struct{}{}, c.PrintLine(func() string { return "all members are up to date" }))
	})
}

// await returns nil when every member votes, and has applied the log up to where the first answer saw it.
func (w *clusterWaitCmd) await(ctx context.Context, server *cmdutil.Client) error {
	inTime, cancel := context.WithTimeout(ctx, w.Within.Value())
	defer cancel()
	var first *ClusterResponse
	for {
		a := &ClusterResponse{}
		err := server.Get(inTime, "/v1/cluster", a)
		if err != nil && exitcode.Of(err) != exitcode.Unavailable {
			return err // asking again would not help
		}
		if err == nil {
			if first == nil {
				first = a
			}
			if err = a.checkCaughtUp(first.ownAppliedIndex()); err == nil {
				return nil
			}
		}
		if cmdutil.Sleep(inTime, clusterPollInterval) == nil {
			continue
		}
		if ctx.Err() != nil { // a signal
			return ctx.Err()
		}
		return exitcode.With(exitcode.Unavailable, err)
	}
}

// ownAppliedIndex returns how far the node that answered was, as it says it among the members. The applied_index of the whole answer also counts the
// entry with which a leader begins, and the members do not: without work they never get there.
func (a *ClusterResponse) ownAppliedIndex() uint64 {
	for i := range a.Members {
		if m := &a.Members[i]; m.Name == a.Name {
			return m.AppliedIndex
		}
	}
	return 0
}

// checkCaughtUp returns an error that names the members that do not answer, have not applied the log up to index, or do not vote yet.
func (a *ClusterResponse) checkCaughtUp(index uint64) error {
	var missing []string
	for i := range a.Members {
		switch m := &a.Members[i]; {
		case !m.Reachable:
			missing = append(missing, cmdutil.Cell(m.Name)+" is unreachable")
		case m.AppliedIndex < index:
			missing = append(missing, cmdutil.Cell(m.Name)+" is not up to date")
		case !m.Voter: // no member stays so: each gets its vote when it has caught up
			missing = append(missing, cmdutil.Cell(m.Name)+" does not vote yet")
		}
	}
	if missing == nil {
		return nil
	}
	return errors.New(strings.Join(missing, ", "))
}
