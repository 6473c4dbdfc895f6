package main

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

// verifyCmd asks whether a token is still good.
type verifyCmd struct {
	Name  resource `arg:"" predictor:"lock" help:"Name of the lock, or several names separated by commas, if the token must hold them all."`
	Token uint64   `arg:"" help:"The fencing token."`
	clientFlags
}

// Help shows an example.
func (*verifyCmd) Help() string {
	return `The exit code is 0 if this is the newest token and the lock is still held under it, and 4 otherwise.

Examples:

    doubledutch verify backups 42 && write-the-backup`
}

// Run asks the server.
func (v *verifyCmd) Run(c *console) error {
	return v.run(c, func(ctx context.Context, server *client) error {
		got, valid, err := v.ask(ctx, server, string(v.Name))
		if err == nil && !valid { // a lock whose own name has a comma goes first
			for _, name := range v.Name.list() {
				if got, valid, err = v.ask(ctx, server, name); !valid {
					break
				}
			}
		}
		if err != nil {
			return err
		}
		if valid || v.JSON {
			err = v.print(c, got, &struct{}{}, c.saying(func() string { return fmt.Sprintf("the token %d holds %q", v.Token, v.Name) }))
		}
		if err == nil && !valid {
			err = exitcode.With(exitcode.NotHeld, fmt.Errorf("the token %d does not hold %q, or no longer", v.Token, v.Name))
		}
		return err
	})
}

// ask returns the server's answer for one lock, and whether the token holds it.
func (v *verifyCmd) ask(ctx context.Context, server *client, name string) (json.RawMessage, bool, error) {
	got, err := server.do(ctx, request{Method: "POST", Path: "/v1/verify", Body: map[string]any{"name": name, "token": v.Token}})
	if err != nil {
		return nil, false, err
	}
	var a struct{ Valid bool }
	err = decode(got, &a)
	return got, a.Valid, err
}
