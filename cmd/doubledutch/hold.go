package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

// hold has the arguments of renew and release.
type hold struct {
	Name resource `arg:"" predictor:"lock" help:"Name of the lock."`
	Key  secret   `arg:"" optional:"" env:"DOUBLEDUTCH_KEY" help:"The key that acquire printed, or - to read it from standard input. Other users of this machine can see command lines: prefer the variable or -."`
}

// key returns the key, reading it from in if the argument says so.
func (h *hold) key(in io.Reader) (string, error) {
	if h.Key.reveal() == "-" {
		key, err := readLockKey("-", in)
		if err != nil {
			return "", fmt.Errorf("the key on standard input: %w", err)
		}
		return key, nil
	}
	key, err := lockKey(h.Key.reveal())
	if err == nil && key == "" {
		err = exitcode.With(exitcode.Usage, errors.New("no key: give it as an argument, in DOUBLEDUTCH_KEY or, with -, on standard input"))
	}
	return key, err
}

// ask sends r, whose path begins below the lock. The name may be several names with commas, as for acquire: then the key counts under each
// of them. But a lock whose own name has a comma goes first.
func (h *hold) ask(ctx context.Context, server *client, r request) (json.RawMessage, error) {
	below := r.Path
	r.Path = h.Name.path("locks") + below
	got, err := server.do(ctx, r)
	if names := h.Name.list(); names != nil && exitcode.Of(err) == exitcode.NotHeld {
		r.Path = resource(names[0]).path("locks") + below
		return server.do(ctx, r)
	}
	return got, err
}

// renewCmd renews a hold.
type renewCmd struct {
	hold
	TTL lifetime `name:"ttl" placeholder:"DURATION" help:"New lifetime (default: the one it has)."`
	clientFlags
}

// Help shows how a script uses it.
func (*renewCmd) Help() string {
	return `If the key no longer holds the lock, the exit code is 4.

Examples:

    doubledutch renew backups "$KEY"
    DOUBLEDUTCH_KEY=$KEY doubledutch renew --ttl 5m backups`
}

// Run renews the hold.
func (r *renewCmd) Run(c *console) error {
	key, err := r.key(c.in)
	if err != nil {
		return err
	}
	body := map[string]any{"key": key}
	if r.TTL > 0 {
		body["ttl"] = r.TTL.json()
	}
	return r.run(c, func(ctx context.Context, server *client) error {
		got, err := r.ask(ctx, server, request{Method: "POST", Path: "/renew", Body: body})
		if err != nil {
			return err
		}
		var renewed struct {
			ExpiresIn float64      `json:"expires_in"`
			Asked     *askedAnswer `json:"asked"`
		}
		return r.print(c, got, &renewed, c.saying(func() string {
			text := fmt.Sprintf("renewed %q: expires in %s", r.Name, ago(renewed.ExpiresIn))
			if renewed.Asked != nil {
				text += "\n" + printable(renewed.Asked.sentence())
			}
			return text
		}))
	})
}

// releaseCmd releases a hold or a place in the queue.
type releaseCmd struct {
	hold
	Used *uint32 `placeholder:"N" help:"How many slots of a rate were really used (default: what was taken)."`
	clientFlags
}

// Help shows how a script uses it.
func (*releaseCmd) Help() string {
	return `If the key does not hold the lock, or no longer, the exit code is 4.

Examples:

    doubledutch release backups "$KEY"
    doubledutch release --used 731 llm/tokens "$KEY"
    echo "$KEY" | doubledutch release backups -`
}

// Run releases the hold.
func (r *releaseCmd) Run(c *console) error {
	key, err := r.key(c.in)
	if err != nil {
		return err
	}
	query := ""
	if r.Used != nil {
		query = "?used=" + strconv.FormatUint(uint64(*r.Used), 10)
	}
	return r.run(c, func(ctx context.Context, server *client) error {
		got, err := r.ask(ctx, server, request{Method: "DELETE", Path: query, Key: key})
		if err != nil {
			return err
		}
		return r.print(c, got, &struct{}{}, c.saying(func() string { return fmt.Sprintf("released %q", r.Name) }))
	})
}
