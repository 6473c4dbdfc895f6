package auth

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/auth/oidc"
)

// Callers without a secret of ours have somebody who vouches for them: an issuer of OpenID Connect tokens, or the authority behind a
// certificate. Of several accesses that fit, the first by name counts, with its rights only.

// DefaultAudience is whom a token must be for if its access names no audience.
const DefaultAudience = "doubledutch"

// SetIssuers has tokens of the issuers that accesses name checked by s. It comes before the first request.
func (a *Authenticator) SetIssuers(s *oidc.Issuers) { a.issuers = s }

// identifyByIssuer returns whom a token of an issuer is about, or errUnknownSecret if the secret is no such token.
func (a *Authenticator) identifyByIssuer(idx *principalIndex, secret string) (Caller, error) {
	if a.issuers == nil {
		return Caller{}, errUnknownSecret
	}
	t, err := a.issuers.Verify(secret, func(issuer string) bool { return idx.byIssuer[issuer] != nil })
	if err == nil {
		var p *principal
		if p, err = matchPrincipal(idx.byIssuer[t.Issuer], t); err == nil {
			v := newVerifiedToken(p, t)
			idx.verified.add(strings.Clone(secret), v)
			return Caller{credential: &v.credential}, nil
		}
	}
	switch {
	case errors.Is(err, oidc.ErrNoToken):
		return Caller{}, errUnknownSecret
	case errors.Is(err, oidc.ErrUnreachable):
		return Caller{}, apierr.New(apierr.CodeUnavailable, "The server cannot verify the OIDC token right now: "+err.Error()+". Retry shortly.")
	}
	return Caller{}, apierr.New(apierr.CodeUnauthorized, "The OIDC token was rejected: "+err.Error()+".")
}

// inFlightGrace is how long what a caller has begun goes on at least: a wait in a queue, a connection of another protocol. The tokens of CI jobs
// expire within minutes, and no client can show another one there.
const inFlightGrace = time.Hour

// verifiedToken is what follows from a token of an issuer. The token counts until it expires, and the proof for what began before.
type verifiedToken struct {
	credential
	expires time.Time
}

func newVerifiedToken(p *principal, t *oidc.Token) *verifiedToken {
	until := time.Now().Add(inFlightGrace)
	if t.Expires.After(until) {
		until = t.Expires
	}
	return &verifiedToken{credential{principal: p, subject: printable(t.Subject), until: until, Signature: t.Signature}, t.Expires}
}

// matchPrincipal returns the first member that a token is about. The error names what kept the token from the members that it comes closest to: a job on
// the wrong branch is not told of its repository, which only others lack.
func matchPrincipal(principals []*principal, t *oidc.Token) (*principal, error) {
	var missed []string
	closest := []int{-1}
	for _, p := range principals {
		if p.expired(time.Time{}) {
			continue
		}
		wrong, claims, audience := mismatches(p, t)
		if len(wrong) == 0 {
			return p, nil
		}
		near := []int{claims + audience, -len(wrong), claims} // what fits counts first; that an audience does says least, as most want the same
		if slices.Compare(near, closest) > 0 {
			closest, missed = near, nil
		}
		if slices.Equal(near, closest) {
			missed = append(missed, wrong...)
		}
	}
	slices.Sort(missed)
	switch missed = slices.Compact(missed); len(missed) {
	case 0:
		return nil, errors.New("all access tokens for its issuer have expired")
	case 1:
		if strings.HasPrefix(missed[0], "its audience") {
			return nil, errors.New(missed[0])
		}
		return nil, errors.New(missed[0] + ", which no access token accepts")
	}
	return nil, fmt.Errorf("%s; no access token accepts that combination", strings.Join(missed, ", and "))
}

// mismatches returns what the token says otherwise than the member wants it, and how many claims and audiences (0 or 1) are as wanted.
func mismatches(p *principal, t *oidc.Token) (wrong []string, claims, audience int) {
	wanted := cmp.Or(p.token.GetAudience(), DefaultAudience)
	if t.Matches("aud", []string{wanted}) {
		audience++
	} else {
		wrong = append(wrong, fmt.Sprintf("its audience is %s, not %q", t.Claim("aud"), wanted))
	}
	for _, c := range p.token.GetClaims() {
		if t.Matches(c.GetName(), c.GetValues()) {
			claims++
		} else {
			wrong = append(wrong, "its claim "+c.GetName()+" is "+t.Claim(c.GetName()))
		}
	}
	return wrong, claims, audience
}

// IdentifyByCertificate returns who shows a client certificate that was verified.
func (a *Authenticator) IdentifyByCertificate(c *x509.Certificate) (Caller, error) {
	idx := a.currentIndex()
	if idx == nil {
		return Caller{}, errNotReady
	}
	names := slices.Concat(c.DNSNames, c.EmailAddresses)
	for _, u := range c.URIs {
		names = append(names, u.String())
	}
	if c.Subject.CommonName != "" {
		names = append(names, c.Subject.CommonName)
	}
	var first *principal
	for _, name := range names {
		for _, p := range idx.byCertName[name] {
			if !p.expired(c.NotAfter) && (first == nil || p.token.GetName() < first.token.GetName()) {
				first = p
			}
		}
	}
	if first == nil {
		return Caller{}, apierr.New(apierr.CodeUnauthorized, fmt.Sprintf("No access token matches the client certificate, whose names are %.200q. Create one for one of these names.", names))
	}
	return Caller{credential: &credential{principal: first, until: c.NotAfter}}, nil
}

// printable is a subject as it can stand in an identity.
func printable(subject string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return unicode.ReplacementChar
		}
		return r
	}, strings.ToValidUTF8(subject, "\uFFFD"))
}

// cached returns whom a token of an issuer is about that was verified before. r may be nil.
func (idx *principalIndex) cached(secret string) (Caller, bool) {
	if idx == nil || len(idx.byIssuer) == 0 {
		return Caller{}, false
	}
	v := idx.verified.get(secret)
	if v == nil || v.principal.expired(v.expires) || !v.KeyIsCurrent() {
		return Caller{}, false
	}
	return Caller{credential: &v.credential}, true
}

// tokenCache is what was proved lately, by the token. Such a token comes with every request, is long, and its hash alone would take longer than all the
// rest of the check; and it is worth less than the keys of locks, which are in the same memory. The zero value is empty.
type tokenCache struct {
	mu       sync.RWMutex // guards what follows
	new, old map[string]*verifiedToken
}

// maxCached is how many tokens either map has at most, of one or two kilobytes each.
const maxCached = 5000

func (c *tokenCache) get(token string) *verifiedToken {
	c.mu.RLock()
	v, isNew := c.new[token]
	if !isNew {
		v = c.old[token]
	}
	c.mu.RUnlock()
	if v != nil && !isNew {
		c.add(strings.Clone(token), v)
	}
	return v
}

// add remembers a voucher. When there are too many, those go that were not asked for since that happened last.
func (c *tokenCache) add(token string, v *verifiedToken) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.new == nil || len(c.new) >= maxCached {
		c.new, c.old = make(map[string]*verifiedToken), c.new
	}
	c.new[token] = v
}
