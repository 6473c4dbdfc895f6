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

// AcquireCmd acquires a lock and prints its lock key.
type AcquireCmd struct {
	Name     string                   `arg:"" optional:"" predictor:"lock" help:"Name of the lock, or a comma-separated list of locks to acquire atomically."`
	TTL      cmdutil.PositiveDuration `name:"ttl" placeholder:"DURATION" help:"Time after which the lease expires unless it is renewed (the server's default: 30s)."`
	Wait     cmdutil.WaitDuration     `placeholder:"DURATION" help:"Maximum time to wait for the lock, or \"forever\" (default: do not wait)."`
	Mode     string                   `enum:"exclusive,shared" default:"exclusive" help:"Lock mode: exclusive (one holder) or shared (many readers)."`
	Key      cmdutil.Secret           `env:"DOUBLEDUTCH_ACQUIRE_KEY" placeholder:"KEY" help:"Lock key to use, 32 letters and digits (default: random). A retry with the same key gets the same lease, or fails if that has ended."`
	Session  cmdutil.Secret           `placeholder:"ID" help:"ID of the session to acquire the lock in."`
	Metadata string                   `placeholder:"TEXT" help:"Free-form text that other clients can see."`
	Options
	cmdutil.ClientFlags
}

func (*AcquireCmd) Help() string {
	return `Prints the lock key on standard output, and everything else on standard error. The lock
key is the secret that is needed to renew and release the lock. If the lock is not available, the
exit code is 3. An interrupted acquire leaves the queue.

--slots, --take and --per apply to every lock of a list. To set them for one lock, write NAME=VALUE.

Examples:

    KEY=$(doubledutch acquire backups) || exit
    KEY=$(doubledutch acquire --wait 5m --ttl 1m --metadata "nightly run" backups)
    doubledutch acquire -s --wait forever catalogue
    doubledutch acquire --slots 3 --json licences
    KEY=$(doubledutch acquire --wait 10s accounts/alice,accounts/bob)
    KEY=$(doubledutch acquire llm/requests,llm/tokens --take llm/tokens=2000)
    doubledutch acquire --any phone/a,phone/b --json | jq -r .names[0].name

One lock key renews and releases all locks that were acquired together, under any of their names.`
}

// AfterApply resolves the flags for the mode, and validates the request.
func (a *AcquireCmd) AfterApply(ctx *kong.Context) error {
	if err := CheckSessionTTL(a.Session, a.TTL); err != nil {
		return err
	}

	sources := cmdutil.NewSources(ctx)
	if err := sources.PickOne("mode", "shared", "exclusive"); err != nil {
		return err
	}
	a.Shared = a.Shared || a.Mode == "shared"
	if err := a.Resolve(a.Name, sources); err != nil || a.HasLock() {
		return err
	}
	return errors.New(`expected "<name>" or --any`)
}

// CheckSessionTTL rejects --ttl with --session, because it would have no effect.
func CheckSessionTTL(session cmdutil.Secret, ttl cmdutil.PositiveDuration) error {
	if session.Reveal() != "" && ttl.Value() != 0 {
		return errors.New("--ttl cannot be combined with --session, because the session's TTL applies")
	}
	return nil
}

func (a *AcquireCmd) Run(console *cmdutil.Console) error {
	key, err := cmdutil.ParseLockKey(a.Key.Reveal())
	if err != nil {
		return err
	}

	cmdutil.IgnoreSIGPIPE() // so that the lock can be released if the key cannot be printed
	return a.Connect(console, func(ctx context.Context, server *cmdutil.Client) error {
		var response json.RawMessage
		options := []dd.LockOption{
			dd.TTL(a.TTL.Value()),
			dd.Key(key),
			dd.InSessionOf(a.Session.Reveal()),
			dd.Metadata(a.Metadata),
			dd.Answer(&response),
		}
		req := &Request{Options: &a.Options, Console: console, Server: server, Timeout: a.Wait.Value()}
		lease, err := req.Acquire(ctx, options...)
		if err != nil {
			return err
		}

		if err := a.printResult(console, lease, response); err != nil {
			return a.rollBack(ctx, lease, err)
		}
		return nil
	})
}

// printResult prints the lock key on standard output and a summary on standard error, or the whole
// grant as JSON.
func (a *AcquireCmd) printResult(console *cmdutil.Console, lease *dd.Lease, response json.RawMessage) error {
	var grant struct {
		Key       string  `json:"key"`
		Token     uint64  `json:"token"`
		ExpiresIn float64 `json:"expires_in"`
		Waited    float64 `json:"waited"`
	}
	return a.Print(console, response, &grant, func() error {
		if _, err := fmt.Fprintln(console.Out, grant.Key); err != nil {
			return fmt.Errorf("cannot print the lock key: %w", err)
		}

		text := fmt.Sprintf("acquired %q: fencing token %d, expires in %s",
			JoinNames(lease), grant.Token, cmdutil.FormatSeconds(grant.ExpiresIn))
		if grant.Waited > 0 {
			text += ", waited " + cmdutil.FormatSeconds(grant.Waited)
		}
		_, _ = fmt.Fprintln(console.Err, text) // the key has been printed, so the command has succeeded
		return nil
	})
}

// rollBack releases a lock whose key could not be printed, because no client could use or release
// it. If the caller chose the key, the lease is kept.
func (a *AcquireCmd) rollBack(ctx context.Context, lease *dd.Lease, err error) error {
	if a.Key != "" {
		return err
	}
	if failed := lease.Unlock(ctx); failed != nil {
		return fmt.Errorf("%w; releasing the lock also failed, so it stays held until it expires: %s",
			err, cmdutil.Message(failed))
	}
	return fmt.Errorf("%w; the lock has been released", err)
}
