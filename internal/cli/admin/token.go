package admin

import (
	"errors"
	"fmt"
	"strings"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// TokenCmd has the commands for tokens, with which several teams share a server.
type TokenCmd struct {
	Create tokenCreateCmd `cmd:"" help:"Create a token, and print its secret."`
	Ls     tokenLsCmd     `cmd:"" help:"List the tokens."`
	Show   tokenShowCmd   `cmd:"" help:"Show one token, or your own."`
	Change tokenChangeCmd `cmd:"" help:"Change what a token allows."`
	Rotate tokenRotateCmd `cmd:"" help:"Give a token a new secret, and print it."`
	Revoke tokenRevokeCmd `cmd:"" help:"Revoke a token."`
	Apply  tokenApplyCmd  `cmd:"" help:"Make the tokens those of a file."`
}

// tokenSpec is what a token allows, and to whom: as flags, and as the members of a file.
type tokenSpec struct {
	Rights      []permission `name:"allow" env:"DOUBLEDUTCH_TOKEN_ALLOW" placeholder:"RIGHT" yaml:"-" help:"What it allows: look, lock, task or break with a name, as in lock:web/*, or admin. Can be repeated."`
	Expires     expiry       `env:"DOUBLEDUTCH_TOKEN_EXPIRES_AT" placeholder:"WHEN" yaml:"expires" help:"When it expires: in 90d, on 2027-01-31 (at 0:00 UTC), or never."`
	Issuer      string       `env:"DOUBLEDUTCH_TOKEN_ISSUER" placeholder:"URL" yaml:"issuer" help:"Instead of a secret, accept the tokens of this OpenID Connect issuer."`
	Audience    string       `env:"DOUBLEDUTCH_TOKEN_AUDIENCE" placeholder:"TEXT" yaml:"audience" help:"The audience that those must be for."`
	Claims      claims       `name:"claim" env:"DOUBLEDUTCH_TOKEN_CLAIM" placeholder:"NAME=VALUE" yaml:"claims" help:"A claim that those must have; the value may end with a star. Can be repeated: of several values for one name, one must fit."`
	Certificate string       `env:"DOUBLEDUTCH_TOKEN_CERTIFICATE" placeholder:"NAME" yaml:"certificate" help:"Instead of a secret, accept client certificates for this DNS name, URI, e-mail address or common name."`
	MaxLocks    *quota       `env:"DOUBLEDUTCH_TOKEN_MAX_LOCKS" placeholder:"N" yaml:"max_locks" help:"How many locks and tasks its clients may hold and wait for at a time, together; 0: any number."`
	MaxWaiting  *quota       `env:"DOUBLEDUTCH_TOKEN_MAX_WAITING" placeholder:"N" yaml:"max_waiting" help:"How many places in queues they may have at a time; 0: any number."`
	MaxRequests *quota       `env:"DOUBLEDUTCH_TOKEN_MAX_REQUESTS" placeholder:"N" yaml:"max_requests" help:"How many requests a second each node takes from them; 0: any number."`
}

// body is the body of the request: it has only what was given.
func (t *tokenSpec) body() map[string]any {
	b := map[string]any{}
	if len(t.Rights) > 0 {
		b["rights"] = t.Rights
	}
	if name, value := t.Expires.field(); name != "" {
		b[name] = value
	}
	for name, text := range map[string]string{"issuer": t.Issuer, "audience": t.Audience, "certificate": t.Certificate} {
		if text != "" {
			b[name] = text
		}
	}
	if len(t.Claims) > 0 {
		b["claims"] = t.Claims
	}
	for name, n := range map[string]*quota{"max_locks": t.MaxLocks, "max_waiting": t.MaxWaiting, "max_requests": t.MaxRequests} {
		if n != nil {
			b[name] = *n
		}
	}
	return b
}

// tokenCreateCmd creates a token.
type tokenCreateCmd struct {
	Name cmdutil.Name `arg:"" help:"Name of the token, such as that of a team."`
	tokenSpec
	cmdutil.ClientFlags
}

// Help shows examples.
func (*tokenCreateCmd) Help() string {
	return `Prints the secret on standard output, once: the server keeps only its hash. Clients give the secret wherever they give an API
key: in DOUBLEDUTCH_API_KEY, with --api-key-file, or as Authorization: Bearer. With --issuer or --certificate there is no secret.

A server without an API key is open to everybody until it has a token. The first one there needs --allow admin.

Examples:

    doubledutch token create ann --allow admin
    TOKEN=$(doubledutch token create ci-web --allow 'lock:web/*' --allow 'look:*' --expires 90d)
    doubledutch token create ci-app --allow 'lock:app/*' --issuer https://issuer.example --audience doubledutch \
        --claim repository=acme/app`
}

// Run creates the token.
func (t *tokenCreateCmd) Run(c *cmdutil.Console) error {
	if len(t.Rights) == 0 {
		return exitcode.With(exitcode.Usage, errors.New("a token without rights is of no use; write for example --allow 'lock:web/*'"))
	}
	return changeToken(&t.ClientFlags, c, cmdutil.Request{Method: "POST", Path: t.Name.Path("tokens"), Body: t.body()}, "created")
}

// changeToken makes a request whose answer is a token. Standard output gets nothing but the secret, for scripts.
func changeToken(f *cmdutil.ClientFlags, c *cmdutil.Console, r cmdutil.Request, done string) error {
	var a tokenResponse
	c = forSecrets(c)
	cmdutil.IgnoreSIGPIPE() // the secret is there only once, whether or not anybody reads what is said about it
	return f.Show(c, r, &a, func() error {
		said := fmt.Sprintf("%s %q: %s", done, a.Name, cmdutil.Printable(strings.Join(a.Rights, " ")))
		if a.Secret == "" {
			_, err := fmt.Fprintln(c.Out, said)
			return err
		}
		_, _ = fmt.Fprintln(c.Err, said+"; its secret is shown only now:")
		_, err := fmt.Fprintln(c.Out, cmdutil.Printable(a.Secret))
		return err
	})
}

// forSecrets is a console for secrets that nobody can ask for again: what standard output does not take, as on a full disk, standard error gets.
func forSecrets(c *cmdutil.Console) *cmdutil.Console {
	safe := *c
	safe.Out = fallbackWriter{c}
	return &safe
}

type fallbackWriter struct{ *cmdutil.Console }

func (e fallbackWriter) Write(p []byte) (int, error) {
	n, err := e.Out.Write(p)
	if err != nil {
		_, _ = e.Err.Write(p)
	}
	return n, err
}

// tokenChangeCmd changes a token.
type tokenChangeCmd struct {
	Name cmdutil.Name `arg:"" help:"Name of the token."`
	tokenSpec
	cmdutil.ClientFlags
}

// Help shows examples.
func (*tokenChangeCmd) Help() string {
	return `What no flag is about stays as it is, and so does the secret. The flags --allow replace all earlier rights.

Examples:

    doubledutch token change ci-web --allow 'lock:web/*' --allow 'break:web/*'
    doubledutch token change ci-web --expires never --max-locks 100`
}

// Run changes the token.
func (t *tokenChangeCmd) Run(c *cmdutil.Console) error {
	body := t.body()
	if len(body) == 0 {
		return exitcode.With(exitcode.Usage, errors.New("nothing to change: give at least one flag such as --allow or --expires"))
	}
	return changeToken(&t.ClientFlags, c, cmdutil.Request{Method: "POST", Path: t.Name.Path("tokens") + "/change", Body: body}, "changed")
}

// tokenRotateCmd replaces a secret.
type tokenRotateCmd struct {
	Name cmdutil.Name `arg:"" help:"Name of the token."`
	cmdutil.ClientFlags
}

// Help shows an example.
func (*tokenRotateCmd) Help() string {
	return `The old secret stops working at once. To change it without a gap, create a second token, give that to the clients, and revoke
the first.

Example:

    doubledutch token rotate ci-web >secret`
}

// Run replaces the secret.
func (t *tokenRotateCmd) Run(c *cmdutil.Console) error {
	return changeToken(&t.ClientFlags, c, cmdutil.Request{Method: "POST", Path: t.Name.Path("tokens") + "/rotate"}, "rotated")
}

// tokenRevokeCmd revokes a token.
type tokenRevokeCmd struct {
	Name cmdutil.Name `arg:"" help:"Name of the token."`
	cmdutil.ClientFlags
}

// Help says what becomes of its holds.
func (*tokenRevokeCmd) Help() string {
	return `The token stops working at once. Its clients keep their locks until these expire, but cannot renew them.

Example:

    doubledutch token revoke ci-web`
}

// Run revokes the token.
func (t *tokenRevokeCmd) Run(c *cmdutil.Console) error {
	return change(&t.ClientFlags, c, cmdutil.Request{Method: "DELETE", Path: t.Name.Path("tokens")}, fmt.Sprintf("revoked %q", t.Name))
}
