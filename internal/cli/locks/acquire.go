package locks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/alecthomas/kong"

	dd "github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// AcquireCmd takes a lock, or waits for it.
type AcquireCmd struct {
	Name     string                   `arg:"" optional:"" predictor:"lock" help:"Name of the lock, or several names separated by commas, to acquire all or none. Not with --any."`
	TTL      cmdutil.PositiveDuration `name:"ttl" placeholder:"DURATION" help:"How long the lock is held unless renewed (the server's default: 30s)."`
	Wait     cmdutil.WaitDuration     `placeholder:"DURATION" help:"Longest time to wait for the lock, or \"forever\" (default: do not wait)."`
	Mode     string                   `enum:"exclusive,shared" default:"exclusive" help:"exclusive (one holder) or shared (many readers)."`
	Key      cmdutil.Secret           `env:"DOUBLEDUTCH_ACQUIRE_KEY" placeholder:"KEY" help:"The key to use, 32 letters and digits (default: a random one). Repeating a request with the same key is harmless."`
	Session  cmdutil.Secret           `placeholder:"ID" help:"Session that holds the lock."`
	Metadata string                   `placeholder:"TEXT" help:"Any text for others to see."`
	Options
	cmdutil.ClientFlags
}

// Help shows how a script uses it.
func (*AcquireCmd) Help() string {
	return `Prints the key on standard output and everything else on standard error. Anybody with the key can renew and release the
lock. If others hold it, the exit code is 3. An interrupted acquire gives up its place in the queue.

Examples:

    KEY=$(doubledutch acquire backups) || exit
    KEY=$(doubledutch acquire --wait 5m --ttl 1m --metadata "nightly run" backups)
    doubledutch acquire -s --wait forever catalogue
    doubledutch acquire --slots 3 --json licences
    KEY=$(doubledutch acquire --wait 10s accounts/alice,accounts/bob)
    doubledutch acquire --any phone/a,phone/b --json | jq -r .names[0].name

One key renews and releases all locks that were acquired together, under any of their names.`
}

// AfterApply decides which of the flags for the mode counts.
func (a *AcquireCmd) AfterApply(ctx *kong.Context) error {
	s := cmdutil.NewSources(ctx)
	if err := s.PickOne("mode", "shared", "exclusive"); err != nil {
		return err
	}
	a.Shared = a.Shared || a.Mode == "shared"
	if err := a.Resolve(a.Name, s); err != nil || a.HasLock() {
		return err
	}
	return errors.New(`expected "<name>" or --any`)
}

// Run acquires the lock and prints its key.
func (a *AcquireCmd) Run(c *cmdutil.Console) error {
	key, err := cmdutil.ParseLockKey(a.Key.Reveal())
	if err != nil {
		return err
	}
	cmdutil.IgnoreSIGPIPE() // if nobody reads the key, the lock is to be released
	return a.Connect(c, func(ctx context.Context, server *cmdutil.Client) error {
		var answer json.RawMessage
		options := []dd.LockOption{
			dd.TTL(a.TTL.Value()), dd.Key(key), dd.InSessionOf(a.Session.Reveal()), dd.Metadata(a.Metadata), dd.Answer(&answer),
		}
		request := &Request{Options: &a.Options, Console: c, Server: server, Timeout: a.Wait.Value()}
		lease, err := request.Acquire(ctx, options...)
		if err != nil {
			return err
		}
		if err := a.printResult(c, lease, answer); err != nil {
			return a.rollBack(ctx, lease, err)
		}
		return nil
	})
}

// printResult prints the key for a script and the rest for a person, or everything as JSON.
func (a *AcquireCmd) printResult(c *cmdutil.Console, lease *dd.Lease, answer json.RawMessage) error {
	var g struct {
		Key       string  `json:"key"`
		Token     uint64  `json:"token"`
		ExpiresIn float64 `json:"expires_in"`
		Waited    float64 `json:"waited"`
	}
	return a.Print(c, answer, &g, func() error {
		if _, err := fmt.Fprintln(c.Out, g.Key); err != nil {
			return fmt.Errorf("cannot print the key: %w", err)
		}
		text := fmt.Sprintf("acquired %q: token %d, expires in %s", JoinNames(lease), g.Token, cmdutil.FormatSeconds(g.ExpiresIn))
		if g.Waited > 0 {
			text += ", waited " + cmdutil.FormatSeconds(g.Waited)
		}
		_, _ = fmt.Fprintln(c.Err, text) // the key is printed, so the rest may fail
		return nil
	})
}

// rollBack releases a lock whose key could not be printed because of err: otherwise the lock would be held by a key that nobody has. If the
// caller chose the key, the hold stays.
func (a *AcquireCmd) rollBack(ctx context.Context, lease *dd.Lease, err error) error {
	if a.Key != "" {
		return err
	}
	if failed := lease.Unlock(ctx); failed != nil {
		return fmt.Errorf("%w; the lock could not be released either, and stays held until it expires: %s", err, cmdutil.Message(failed))
	}
	return fmt.Errorf("%w; the lock was released again", err)
}
