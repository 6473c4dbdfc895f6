package locks

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// VerifyCmd asks whether a token is still good.
type VerifyCmd struct {
	Name  cmdutil.Name `arg:"" predictor:"lock" help:"Name of the lock, or several names separated by commas, if the token must hold them all."`
	Token uint64       `arg:"" help:"The fencing token."`
	cmdutil.ClientFlags
}

// Help shows an example.
func (*VerifyCmd) Help() string {
	return `The exit code is 0 if this is the newest token and the lock is still held under it, and 4 otherwise.

Examples:

    doubledutch verify backups 42 && write-the-backup`
}

// Run asks the server.
func (v *VerifyCmd) Run(c *cmdutil.Console) error {
	return v.Connect(c, func(ctx context.Context, server *cmdutil.Client) error {
		got, valid, err := v.verify(ctx, server, string(v.Name))
		if err == nil && !valid { // a lock whose own name has a comma goes first
			for _, name := range v.Name.Split() {
				if got, valid, err = v.verify(ctx, server, name); !valid {
					break
				}
			}
		}
		if err != nil {
			return err
		}
		if valid || v.JSON {
			err = v.Print(c, got, &struct{}{}, c.PrintLine(func() string { return fmt.Sprintf("the token %d holds %q", v.Token, v.Name) }))
		}
		if err == nil && !valid {
			err = exitcode.With(exitcode.NotHeld, fmt.Errorf("the token %d does not hold %q, or no longer", v.Token, v.Name))
		}
		return err
	})
}

// verify returns the server's answer for one lock, and whether the token holds it.
func (v *VerifyCmd) verify(ctx context.Context, server *cmdutil.Client, name string) (json.RawMessage, bool, error) {
	got, err := server.Do(ctx, cmdutil.Request{Method: "POST", Path: "/v1/verify", Body: map[string]any{"name": name, "token": v.Token}})
	if err != nil {
		return nil, false, err
	}
	var a struct{ Valid bool }
	err = cmdutil.Decode(got, &a)
	return got, a.Valid, err
}
