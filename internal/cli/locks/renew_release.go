package locks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	dd "github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// leaseArgs has the arguments of renew and release.
type leaseArgs struct {
	Name cmdutil.Name   `arg:"" predictor:"lock" help:"Name of the lock."`
	Key  cmdutil.Secret `arg:"" optional:"" env:"DOUBLEDUTCH_KEY" help:"The key that acquire printed, or - to read it from standard input. Other users of this machine can see command lines: prefer the variable or -."`
}

// key returns the key, reading it from in if the argument says so.
func (h *leaseArgs) key(in io.Reader) (string, error) {
	if h.Key.Reveal() == "-" {
		key, err := cmdutil.ReadLockKey("-", in)
		if err != nil {
			return "", fmt.Errorf("the key on standard input: %w", err)
		}
		return key, nil
	}
	key, err := cmdutil.ParseLockKey(h.Key.Reveal())
	if err == nil && key == "" {
		err = exitcode.With(exitcode.Usage, errors.New("no key: give it as an argument, in DOUBLEDUTCH_KEY or, with -, on standard input"))
	}
	return key, err
}

// send sends r, whose path begins below the lock. The name may be several names with commas, as for acquire: then the key counts under each
// of them. But a lock whose own name has a comma goes first.
func (h *leaseArgs) send(ctx context.Context, server *cmdutil.Client, r cmdutil.Request) (json.RawMessage, error) {
	below := r.Path
	r.Path = h.Name.Path("locks") + below
	got, err := server.Do(ctx, r)
	for _, name := range h.Name.Split() {
		var p *dd.Problem
		if !errors.As(err, &p) || p.Code != "not_held" {
			break
		}
		r.Path = cmdutil.Name(name).Path("locks") + below
		got, err = server.Do(ctx, r)
	}
	return got, err
}

// RenewCmd renews a hold.
type RenewCmd struct {
	leaseArgs
	TTL cmdutil.PositiveDuration `name:"ttl" placeholder:"DURATION" help:"New lifetime (default: the one it has)."`
	cmdutil.ClientFlags
}

// Help shows how a script uses it.
func (*RenewCmd) Help() string {
	return `If the key no longer holds the lock, the exit code is 4.

Examples:

    doubledutch renew backups "$KEY"
    DOUBLEDUTCH_KEY=$KEY doubledutch renew --ttl 5m backups`
}

// Run renews the hold.
func (r *RenewCmd) Run(c *cmdutil.Console) error {
	key, err := r.key(c.In)
	if err != nil {
		return err
	}
	body := map[string]any{"key": key}
	if r.TTL > 0 {
		body["ttl"] = r.TTL.Seconds()
	}
	return r.Connect(c, func(ctx context.Context, server *cmdutil.Client) error {
		got, err := r.send(ctx, server, cmdutil.Request{Method: "POST", Path: "/renew", Body: body})
		if err != nil {
			return err
		}
		var renewed struct {
			ExpiresIn float64         `json:"expires_in"`
			Asked     *releaseRequest `json:"asked"`
		}
		return r.Print(c, got, &renewed, c.PrintLine(func() string {
			text := fmt.Sprintf("renewed %q: expires in %s", r.Name, cmdutil.FormatSeconds(renewed.ExpiresIn))
			if renewed.Asked != nil {
				text += "\n" + cmdutil.Printable(renewed.Asked.summary())
			}
			return text
		}))
	})
}

// ReleaseCmd releases a hold or a place in the queue.
type ReleaseCmd struct {
	leaseArgs
	Used perLockCount `placeholder:"[NAME=]N" help:"Actual usage of a rate limit. Unused permits are refunded, and any excess is charged. Repeat it with NAME= for several rate limits (default: the permits that were taken)."`
	cmdutil.ClientFlags
}

// Help shows how a script uses it.
func (*ReleaseCmd) Help() string {
	return `If the key does not hold the lock, or no longer, the exit code is 4.

Examples:

    doubledutch release backups "$KEY"
    doubledutch release --used 731 llm/tokens "$KEY"
    echo "$KEY" | doubledutch release backups -`
}

// Run releases the hold.
func (r *ReleaseCmd) Run(c *cmdutil.Console) error {
	key, err := r.key(c.In)
	if err != nil {
		return err
	}
	return r.Connect(c, func(ctx context.Context, server *cmdutil.Client) error {
		got, err := r.release(ctx, server, key)
		if err != nil {
			return err
		}
		return r.Print(c, got, &struct{}{}, c.PrintLine(func() string { return fmt.Sprintf("released %q", r.Name) }))
	})
}

// release sends the release, with the usage reports if there are any.
func (r *ReleaseCmd) release(ctx context.Context, server *cmdutil.Client, key string) (json.RawMessage, error) {
	request := cmdutil.Request{Method: "DELETE", Key: key}
	if len(r.Used.byName) == 0 {
		return r.send(ctx, server, request)
	}
	if err := checkUsageNames(ctx, server, r.Name, r.Used.names()); err != nil {
		return nil, err
	}
	if n, ok := r.Used.byName[""]; ok {
		name, err := usageTarget(ctx, server, r.Name, key)
		if err != nil {
			return nil, err
		}
		if _, named := r.Used.byName[name]; !named {
			r.Used.byName[name] = n
		}
	}
	request.Path = releaseWithUsage(&r.Used)
	return server.Do(ctx, request)
}
