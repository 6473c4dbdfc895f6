package locks

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"strings"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// BreakCmd ends the holds of a lock.
type BreakCmd struct {
	Name   cmdutil.Name `arg:"" predictor:"lock" help:"Name of the lock."`
	Reason string       `required:"" placeholder:"TEXT" help:"Why, for the holder, the history of the lock and the server's log."`
	Owner  string       `placeholder:"TEXT" help:"Who orders it (default: user@host)."`
	Token  uint64       `env:"DOUBLEDUTCH_BREAK_TOKEN" placeholder:"N" help:"Break only holds with this token or an older one (default: the holds that are shown)."`
	Yes    bool         `short:"y" help:"Do not ask for confirmation."`
	cmdutil.ClientFlags
}

// Help warns.
func (*BreakCmd) Help() string {
	return `Shows who holds the lock and asks for confirmation. Without a terminal, --yes is needed. Only the holds that were shown are
broken, never a later one. The next waiting client gets the lock at once or, if the hold had a lock delay, after that delay.
The old holder is not stopped: it learns of the break at its next renewal. Unless the protected resource checks tokens, make sure
that the old holder has stopped. If nobody holds the lock, the exit code is 4.

Examples:

    doubledutch break backups --reason "worker-3 hangs, its machine was turned off"
    doubledutch break backups --reason "worker-3 hangs" --token 41 --yes`
}

// Run shows the holders, asks back and breaks their holds.
func (b *BreakCmd) Run(c *cmdutil.Console) error {
	if !b.Yes && !isInteractive(c.In) {
		return exitcode.With(exitcode.Usage, errors.New("there is no terminal to ask for confirmation: say --yes"))
	}
	return b.Connect(c, func(ctx context.Context, server *cmdutil.Client) error {
		if err := b.showAndConfirm(ctx, c, server); err != nil {
			return err
		}
		q := url.Values{"reason": {b.Reason}, "owner": {cmp.Or(b.Owner, DefaultOwner())}, "token": {strconv.FormatUint(b.Token, 10)}}
		got, err := server.Do(ctx, cmdutil.Request{Method: "DELETE", Path: b.Name.Path("locks") + "/holders?" + q.Encode()})
		if err != nil {
			return err
		}
		var broken struct{ Broken int }
		return b.Print(c, got, &broken, c.PrintLine(func() string {
			if broken.Broken == 1 {
				return fmt.Sprintf("broke the hold of %q", b.Name)
			}
			return fmt.Sprintf("broke %d holds of %q", broken.Broken, b.Name)
		}))
	})
}

// showAndConfirm shows the lock, finds the newest token that is shown, unless one was given, and asks back.
func (b *BreakCmd) showAndConfirm(ctx context.Context, c *cmdutil.Console, server *cmdutil.Client) error {
	if b.Yes && b.Token > 0 {
		return nil
	}
	var lock lockResponse
	if err := server.Get(ctx, b.Name.Path("locks"), &lock); err != nil {
		return err
	}
	if len(lock.Holders) == 0 {
		warnIfList(c, b.Name)
		return exitcode.With(exitcode.NotHeld, errors.New("nobody holds this lock"))
	}
	if b.Token == 0 {
		for i := range lock.Holders {
			b.Token = max(b.Token, lock.Holders[i].Token)
		}
	}
	if !b.JSON {
		if err := printLock(c.Err, &lock, false); err != nil {
			return err
		}
	}
	if b.Yes {
		return nil
	}
	return confirm(ctx, c.In, c.Err, fmt.Sprintf("\nBreak the holds up to token %d? Their owners may still be working. [y/N] ", b.Token))
}

// confirm asks a person. A signal, which ends ctx, means no; then a goroutine that reads from in stays behind.
func confirm(ctx context.Context, in io.Reader, out io.Writer, question string) error {
	if _, err := io.WriteString(out, question); err != nil {
		return err
	}
	answer := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(io.LimitReader(in, 4096)).ReadString('\n') // an answer that cannot be read means no
		answer <- line
	}()
	select {
	case <-ctx.Done():
		return exitcode.With(exitcode.Interrupted, errors.New("interrupted; nothing was broken"))
	case line := <-answer:
		switch strings.ToLower(strings.TrimSpace(line)) {
		case "y", "yes":
			return nil
		}
	}
	return exitcode.With(exitcode.Failure, errors.New("nothing was broken"))
}

// isInteractive reports whether a person sits at in.
func isInteractive(in io.Reader) bool {
	w, ok := in.(io.Writer)
	return ok && cmdutil.IsTerminal(w)
}
