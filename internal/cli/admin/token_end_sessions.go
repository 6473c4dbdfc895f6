package admin

import (
	"context"
	"fmt"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

type tokenEndSessionsCmd struct {
	Name cmdutil.Name `arg:"" help:"Name of the access token, which may already be revoked."`
	cmdutil.NowFlag
	cmdutil.ClientFlags
}

func (*tokenEndSessionsCmd) Help() string {
	return `Cancels the waiters of the access token, and tells the holders of its leases and task claims
to stop, as "break" does. Each lock passes on when its holder has released it, or its lease has
expired. The command does not wait for that, but exits with 3 if it can take over ten minutes.

A client that was waiting may queue again by itself, unless its access token is revoked. A revoked
client cannot release its locks, so stop it yourself, and then pass --now.

Examples:

    doubledutch token end-sessions ci-web
    doubledutch token revoke ci-web && doubledutch token end-sessions ci-web --now`
}

func (t *tokenEndSessionsCmd) Run(console *cmdutil.Console) error {
	request := cmdutil.Request{Method: "DELETE", Path: t.Name.Path("tokens") + "/sessions"}
	if t.Now {
		request.Path += "?now=true"
	}

	return t.Connect(console, func(ctx context.Context, server *cmdutil.Client) error {
		body, err := server.Do(ctx, request)
		if err != nil {
			return err
		}
		var response struct {
			Ended     int     `json:"ended"`
			ExpiresIn float64 `json:"expires_in"` // seconds; 0 if no lease is left
		}
		if err := cmdutil.Decode(body, &response); err != nil {
			return err
		}

		line := fmt.Sprintf("ended %s of %q", cmdutil.Plural(response.Ended, "session"), t.Name)
		if response.ExpiresIn > 0 {
			line += "; their locks pass on when the work has stopped, at the latest in " + cmdutil.FormatSeconds(response.ExpiresIn)
		}
		if err := t.Print(console, body, &response, console.PrintLine(func() string { return line })); err != nil {
			return err
		}
		return cmdutil.StoppingLeases{ExpiresIn: response.ExpiresIn, NowFlags: "--now"}.CheckWait()
	})
}
