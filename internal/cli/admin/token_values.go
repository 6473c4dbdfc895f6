package admin

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/alecthomas/kong"
	"go.yaml.in/yaml/v4"

	"github.com/doubledutch-lock/doubledutch/client/values"
	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// permission is a right in its usual spelling.
type permission string

// UnmarshalText reads a right.
func (a *permission) UnmarshalText(text []byte) error {
	g, err := acl.Parse(values.Unquote(string(text)))
	*a = permission(g.String())
	return err
}

// expiry is when a token expires; the zero value means that it was not given.
type expiry struct {
	never bool
	in    time.Duration // from now on; in a file, from the creation of the token on
	at    time.Time
}

// UnmarshalText reads a duration, a date, a time or the word never.
func (e *expiry) UnmarshalText(text []byte) error {
	s := values.Unquote(string(text))
	if s == "never" {
		*e = expiry{never: true}
		return nil
	}
	for _, layout := range []string{time.DateOnly, time.RFC3339} {
		if at, err := time.Parse(layout, s); err == nil {
			*e = expiry{at: at}
			return nil
		}
	}
	in, err := values.Duration(s)
	if err != nil || in == 0 {
		return fmt.Errorf("%.100q is not when a token can expire; write for example 90d, 2027-01-31 or never", s)
	}
	*e = expiry{in: in}
	return nil
}

// field is the expiry as the server reads it.
func (e *expiry) field() (name string, value any) {
	switch {
	case e.never:
		return "expires", "never"
	case !e.at.IsZero():
		return "expires", e.at.UTC().Format(time.RFC3339Nano)
	case e.in > 0:
		return "expires_in", e.in.Seconds()
	}
	return "", nil
}

// quota is a limit; 0: none.
type quota uint32

// UnmarshalText reads a whole number, also one that a file has in quotes.
func (b *quota) UnmarshalText(text []byte) error {
	n, err := cmdutil.ParseNumber(values.Unquote(string(text)), math.MaxUint32)
	*b = quota(n)
	return err
}

// claims are the claims that the token of an issuer must have.
type claims map[string]stringList

// Decode adds a claim of the command line.
func (c *claims) Decode(ctx *kong.DecodeContext) error {
	text, err := cmdutil.PopText(ctx)
	if err != nil {
		return err
	}
	name, value, ok := strings.Cut(text, "=")
	if !ok || name == "" {
		return fmt.Errorf("%.100q is not a claim; write for example repository=acme/web", text)
	}
	if *c == nil {
		*c = claims{}
	}
	(*c)[name] = append((*c)[name], value)
	return nil
}

// stringList is a list of texts. In a file, a single text may stand for a list.
type stringList []string

// UnmarshalYAML reads a list or a text.
func (t *stringList) UnmarshalYAML(n *yaml.Node) error {
	items := []*yaml.Node{n}
	if n = resolveAlias(n); n.Kind == yaml.SequenceNode {
		items = n.Content
	}
	*t = stringList{}
	for _, item := range items {
		if item = resolveAlias(item); item.Kind != yaml.ScalarNode {
			return errors.New("must be a text, or a list of texts; a colon stands without a blank behind it, as in lock:web/*")
		}
		*t = append(*t, item.Value)
	}
	return nil
}

// resolveAlias returns what an alias stands for.
func resolveAlias(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}
