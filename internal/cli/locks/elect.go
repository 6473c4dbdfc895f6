package locks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	dd "github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// ElectCmd campaigns for an office, which is a lock, and keeps it.
type ElectCmd struct {
	Name  cmdutil.Name             `arg:"" predictor:"lock" help:"Name of the election."`
	Value string                   `placeholder:"TEXT" help:"Any text about the leader for others to see, such as its address."`
	Owner string                   `placeholder:"TEXT" help:"Who campaigns, for others to see (default: user@host)."`
	TTL   cmdutil.PositiveDuration `name:"ttl" default:"10s" placeholder:"DURATION" help:"How long after its last renewal a dead leader is replaced (default ${default})."`
	cmdutil.ClientFlags
}

// Help shows how a script uses it.
func (*ElectCmd) Help() string {
	return `Waits until it is elected, prints the fencing token on standard output, and stays leader until it gets a signal. Then it
resigns, and the exit code is 0. If it is no longer the leader, the exit code is 4, and the process that works as the leader must
stop. An election is a lock: "show", "watch" and "break" work with its name.

Examples:

    doubledutch elect scheduler --value http://10.0.0.7:8080
    doubledutch leader scheduler --watch`
}

// Run campaigns, serves and resigns.
func (e *ElectCmd) Run(c *cmdutil.Console) error {
	return e.Connect(c, func(ctx context.Context, server *cmdutil.Client) error {
		var answer json.RawMessage
		request := &Request{Options: &Options{Owner: e.Owner, names: []string{string(e.Name)}}, Console: c, Server: server, Timeout: -1}
		office, err := request.Acquire(ctx, dd.TTL(e.TTL.Value()), dd.Metadata(e.Value), dd.Answer(&answer))
		if err != nil {
			return err
		}
		text := strconv.FormatUint(office.Token(), 10)
		if err := e.Print(c, answer, &struct{}{}, c.PrintLine(func() string { return text })); err != nil {
			return errors.Join(err, e.resign(ctx, office))
		}
		select {
		case <-ctx.Done():
			return e.resign(ctx, office)
		case <-office.Lost():
			return exitcode.With(exitcode.NotHeld, fmt.Errorf("%q is lost: %s", e.Name, cmdutil.Message(office.Err())))
		}
	})
}

func (e *ElectCmd) resign(ctx context.Context, office *dd.Lease) error {
	if err := office.Unlock(ctx); err != nil && !errors.Is(err, dd.ErrLost) {
		return fmt.Errorf("could not resign; the next leader can begin in %s: %w", cmdutil.FormatSeconds(e.TTL.Seconds()), cmdutil.Explain(err))
	}
	return nil
}

// LeaderCmd shows who leads.
type LeaderCmd struct {
	Name  cmdutil.Name `arg:"" predictor:"lock" help:"Name of the election."`
	Watch bool         `help:"Keep running and print each change."`
	cmdutil.ClientFlags
}

// Help shows an example.
func (*LeaderCmd) Help() string {
	return `Prints the token, owner and value of the leader, separated by tabs. If there is no leader, the exit code is 4; --watch prints
a line with a dash instead.

Examples:

    doubledutch leader scheduler
    doubledutch leader scheduler --watch`
}

// Run tells who leads, once or at each change.
func (l *LeaderCmd) Run(c *cmdutil.Console) error {
	return l.Connect(c, func(ctx context.Context, server *cmdutil.Client) error {
		if !l.Watch {
			h, err := l.leader(ctx, server)
			if err == nil && h == nil {
				return exitcode.With(exitcode.NotHeld, fmt.Errorf("nobody leads %q", l.Name))
			}
			if err != nil {
				return err
			}
			return l.printResult(c, h)
		}
		var last *holderResponse
		return follow(ctx, server, dd.OfLock(string(l.Name)), func(e *dd.Event) error {
			h, err := l.leader(ctx, server)
			if err != nil || e.Kind != dd.EventBegan && sameTerm(h, last) {
				return err
			}
			last = h
			return l.printResult(c, h)
		})
	})
}

// leader is nil if nobody leads.
func (l *LeaderCmd) leader(ctx context.Context, server *cmdutil.Client) (*holderResponse, error) {
	var lock lockResponse
	if err := server.Get(ctx, l.Name.Path("locks"), &lock); err != nil || len(lock.Holders) == 0 {
		return nil, err
	}
	return &lock.Holders[0], nil
}

func sameTerm(a, b *holderResponse) bool {
	return a == nil && b == nil || a != nil && b != nil && a.Token == b.Token
}

// printResult prints who leads.
func (l *LeaderCmd) printResult(c *cmdutil.Console, h *holderResponse) error {
	text := "-"
	switch {
	case h != nil && l.JSON:
		return cmdutil.PrintJSON(c.Out, h)
	case h != nil:
		text = fmt.Sprintf("%d\t%s\t%s", h.Token, cmdutil.Cell(h.Owner), cmdutil.Cell(h.Metadata))
	}
	_, err := fmt.Fprintln(c.Out, text)
	return err
}
