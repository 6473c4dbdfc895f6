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
func (au *Authenticator) SetIssuers(s *oidc.Issuers) { au.issuers = s }

// identifyByIssuer returns whom a token of an issuer is about, or errStranger if the secret is no such token.
func (au *Authenticator) identifyByIssuer(r *roll, secret string) (Caller, error) {
	if au.issuers == nil {
		return Caller{}, errStranger
	}
	t, err := au.issuers.Verify(secret, func(issuer string) bool { return r.byIssuer[issuer] != nil })
	if err == nil {
		var m *member
		if m, err = fitting(r.byIssuer[t.Issuer], t); err == nil {
			v := vouchFor(m, t)
			r.vouched.add(strings.Clone(secret), v)
			return Caller{proof: &v.proof}, nil
		}
	}
	switch {
	case errors.Is(err, oidc.ErrNoToken):
		return Caller{}, errStranger
	case errors.Is(err, oidc.ErrUnreachable):
		return Caller{}, apierr.New(apierr.CodeUnavailable, "The server cannot check this token now: "+err.Error()+". Try again in a moment.")
	}
	return Caller{}, apierr.New(apierr.CodeUnauthorized, "This token is refused: "+err.Error()+".")
}

// begunLasts is how long what a caller has begun goes on at least: a wait in a queue, a connection of another protocol. The tokens of CI jobs
// expire within minutes, and no client can show another one there.
const begunLasts = time.Hour

// voucher is what follows from a token of an issuer. The token counts until it expires, and the proof for what began before.
type voucher struct {
	proof
	expires time.Time
}

func vouchFor(m *member, t *oidc.Token) *voucher {
	until := time.Now().Add(begunLasts)
	if t.Expires.After(until) {
		until = t.Expires
	}
	return &voucher{proof{member: m, subject: printable(t.Subject), until: until, Signature: t.Signature}, t.Expires}
}

// fitting returns the first member that a token is about. The error names what kept the token from the members that it comes closest to: a job on
// the wrong branch is not told of its repository, which only others lack.
func fitting(members []*member, t *oidc.Token) (*member, error) {
	var missed []string
	closest := []int{-1}
	for _, m := range members {
		if m.over(time.Time{}) {
			continue
		}
		wrong, claims, audience := mismatches(m, t)
		if len(wrong) == 0 {
			return m, nil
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
		return nil, errors.New("this server does not trust its issuer any more")
	case 1:
		if strings.HasPrefix(missed[0], "its audience") {
			return nil, errors.New(missed[0])
		}
		return nil, errors.New(missed[0] + ", which is not let in")
	}
	return nil, fmt.Errorf("%s, which are not let in together", strings.Join(missed, ", and "))
}

// mismatches returns what the token says otherwise than the member wants it, and how many claims and audiences (0 or 1) are as wanted.
func mismatches(m *member, t *oidc.Token) (wrong []string, claims, audience int) {
	wanted := cmp.Or(m.access.GetAudience(), DefaultAudience)
	if t.Matches("aud", []string{wanted}) {
		audience++
	} else {
		wrong = append(wrong, fmt.Sprintf("its audience is %s, not %q", t.Claim("aud"), wanted))
	}
	for _, c := range m.access.GetClaims() {
		if t.Matches(c.GetName(), c.GetValues()) {
			claims++
		} else {
			wrong = append(wrong, "its claim "+c.GetName()+" is "+t.Claim(c.GetName()))
		}
	}
	return wrong, claims, audience
}

// IdentifyByCertificate returns who shows a client certificate that was verified.
func (au *Authenticator) IdentifyByCertificate(c *x509.Certificate) (Caller, error) {
	r := au.roll()
	if r == nil {
		return Caller{}, errNotKnown
	}
	titles := slices.Concat(c.DNSNames, c.EmailAddresses)
	for _, u := range c.URIs {
		titles = append(titles, u.String())
	}
	if c.Subject.CommonName != "" {
		titles = append(titles, c.Subject.CommonName)
	}
	var first *member
	for _, title := range titles {
		for _, m := range r.byTitle[title] {
			if !m.over(c.NotAfter) && (first == nil || m.access.GetName() < first.access.GetName()) {
				first = m
			}
		}
	}
	if first == nil {
		return Caller{}, apierr.New(apierr.CodeUnauthorized, fmt.Sprintf("This server has no token for the client certificate, which is for %.200q.", titles))
	}
	return Caller{proof: &proof{member: first, until: c.NotAfter}}, nil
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

// remembers returns whom a token of an issuer is about that was verified before. r may be nil.
func (r *roll) remembers(secret string) (Caller, bool) {
	if r == nil || len(r.byIssuer) == 0 {
		return Caller{}, false
	}
	v := r.vouched.get(secret)
	if v == nil || v.member.over(v.expires) || !v.KeyIsCurrent() {
		return Caller{}, false
	}
	return Caller{proof: &v.proof}, true
}

// memory is what was proved lately, by the token. Such a token comes with every request, is long, and its hash alone would take longer than all the
// rest of the check; and it is worth less than the keys of locks, which are in the same memory. The zero value is empty.
type memory struct {
	mu       sync.RWMutex // guards what follows
	new, old map[string]*voucher
}

// maxRemembered is how many tokens either map has at most, of one or two kilobytes each.
const maxRemembered = 5000

func (m *memory) get(token string) *voucher {
	m.mu.RLock()
	v, isNew := m.new[token]
	if !isNew {
		v = m.old[token]
	}
	m.mu.RUnlock()
	if v != nil && !isNew {
		m.add(strings.Clone(token), v)
	}
	return v
}

// add remembers a voucher. When there are too many, those go that were not asked for since that happened last.
func (m *memory) add(token string, v *voucher) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.new == nil || len(m.new) >= maxRemembered {
		m.new, m.old = make(map[string]*voucher), m.new
	}
	m.new[token] = v
}
