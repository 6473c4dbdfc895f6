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

// Federated callers have no secret of their own. They present an OIDC token or a client
// certificate, which is matched against the access tokens. If several match, the first by name
// applies, with only its own permissions.

// DefaultAudience is the audience that an OIDC token must have if the access token names none.
const DefaultAudience = "doubledutch"

// SetIssuers sets the verifier for OIDC tokens. It must be called before the first request.
func (a *Authenticator) SetIssuers(issuers *oidc.Issuers) { a.issuers = issuers }

// identifyByIssuer authenticates an OIDC token. It returns errUnknownSecret if the secret is not a
// JWT.
func (a *Authenticator) identifyByIssuer(index *principalIndex, secret string) (Caller, error) {
	if a.issuers == nil {
		return Caller{}, errUnknownSecret
	}

	token, err := a.issuers.Verify(secret, func(issuer string) bool { return index.byIssuer[issuer] != nil })
	if err != nil {
		return Caller{}, oidcError(err)
	}
	matched, err := matchPrincipal(index.byIssuer[token.Issuer], token)
	if err != nil {
		return Caller{}, oidcError(err)
	}

	verified := newVerifiedToken(matched, token)
	index.verified.add(strings.Clone(secret), verified)
	return Caller{credential: &verified.credential}, nil
}

// oidcError returns the client's error for an OIDC token that could not be verified or matched.
func oidcError(err error) error {
	switch {
	case errors.Is(err, oidc.ErrNoToken):
		return errUnknownSecret
	case errors.Is(err, oidc.ErrUnreachable):
		return apierr.New(apierr.CodeUnavailable,
			"The server cannot verify the OIDC token right now: "+err.Error()+". Retry shortly.")
	}
	return apierr.New(apierr.CodeUnauthorized, "The OIDC token was rejected: "+err.Error()+".")
}

// inFlightGrace is how long after an OIDC token's first use on this node a wait, or a Redis or
// MySQL connection, stays authenticated by it, even if it expires sooner. Later uses get the cached
// result, and so only the rest of that time. The OIDC tokens of CI jobs expire within minutes, and
// a client cannot present a new one in the middle of a wait.
const inFlightGrace = time.Hour

// verifiedToken is the result of verifying an OIDC token. New requests are accepted until expires;
// requests and connections that started earlier continue until credential.until.
type verifiedToken struct {
	credential
	expires time.Time
}

func newVerifiedToken(matched *principal, token *oidc.Token) *verifiedToken {
	until := time.Now().Add(inFlightGrace)
	if token.Expires.After(until) {
		until = token.Expires
	}
	return &verifiedToken{
		credential{principal: matched, subject: printable(token.Subject), until: until, Signature: token.Signature},
		token.Expires,
	}
}

// matchPrincipal returns the first principal that accepts the OIDC token. If none does, the error
// lists the mismatches of the closest principals only. For example, a job on the wrong branch is
// told about its branch, and not that other access tokens are for other repositories.
func matchPrincipal(principals []*principal, token *oidc.Token) (*principal, error) {
	var missed []string
	closest := closeness{matches: -1} // further than any principal
	for _, candidate := range principals {
		if candidate.hasExpired() {
			continue
		}
		wrong, claims, audience := mismatches(candidate, token)
		if len(wrong) == 0 {
			return candidate, nil
		}

		current := closeness{matches: claims + audience, mismatches: len(wrong), matchingClaims: claims}
		if current.compare(closest) > 0 {
			closest = current
			missed = nil
		}
		if current == closest {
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

// closeness says how nearly a principal accepts an OIDC token.
type closeness struct {
	matches, mismatches int // among the JWT claims and the audience
	matchingClaims      int // matches without the audience
}

// compare returns a positive number if c is closer than other. Most matches win, then fewest
// mismatches, and then a JWT claim outranks the audience.
func (c closeness) compare(other closeness) int {
	return cmp.Or(
		cmp.Compare(c.matches, other.matches),
		cmp.Compare(other.mismatches, c.mismatches),
		cmp.Compare(c.matchingClaims, other.matchingClaims),
	)
}

// mismatches compares the OIDC token with what the principal requires. It returns the differences,
// and how many JWT claims and audiences (0 or 1) match.
func mismatches(candidate *principal, token *oidc.Token) (wrong []string, claims, audience int) {
	wanted := cmp.Or(candidate.token.GetAudience(), DefaultAudience)
	if token.Matches("aud", []string{wanted}) {
		audience++
	} else {
		wrong = append(wrong, fmt.Sprintf("its audience is %s, not %q", token.Claim("aud"), wanted))
	}

	for _, claim := range candidate.token.GetClaims() {
		if token.Matches(claim.GetName(), claim.GetValues()) {
			claims++
		} else {
			wrong = append(wrong, "its claim "+claim.GetName()+" is "+token.Claim(claim.GetName()))
		}
	}
	return wrong, claims, audience
}

// IdentifyByCertificate authenticates a client certificate that TLS has already verified.
func (a *Authenticator) IdentifyByCertificate(cert *x509.Certificate) (Caller, error) {
	index := a.currentIndex()
	if index == nil {
		return Caller{}, errNotReady
	}
	if !time.Now().Before(cert.NotAfter) { // it was valid when the connection was opened
		return Caller{}, errCertificateExpired(cert.NotAfter)
	}

	names := slices.Concat(cert.DNSNames, cert.EmailAddresses)
	for _, uri := range cert.URIs {
		names = append(names, uri.String())
	}
	if cert.Subject.CommonName != "" {
		names = append(names, cert.Subject.CommonName)
	}

	var first *principal
	for _, name := range names {
		for _, candidate := range index.byCertName[name] {
			if candidate.hasExpired() || hasPassed(cert.NotAfter) {
				continue
			}
			if first == nil || candidate.token.GetName() < first.token.GetName() {
				first = candidate
			}
		}
	}
	if first == nil {
		return Caller{}, apierr.New(apierr.CodeUnauthorized, fmt.Sprintf(
			"No access token matches the client certificate, whose names are %.200q. Create one for one of these names.",
			names))
	}
	return Caller{credential: &credential{principal: first, until: cert.NotAfter}}, nil
}

// printable replaces control characters and invalid UTF-8, which an identity must not contain.
func printable(subject string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return unicode.ReplacementChar
		}
		return r
	}, strings.ToValidUTF8(subject, "\uFFFD"))
}

// cached returns the caller for an OIDC token that was verified earlier. idx may be nil.
func (idx *principalIndex) cached(secret string) (Caller, bool) {
	if idx == nil || len(idx.byIssuer) == 0 {
		return Caller{}, false
	}
	verified := idx.verified.get(secret)
	if verified == nil || verified.principal.hasExpired() || hasPassed(verified.expires) || !verified.KeyIsCurrent() {
		return Caller{}, false
	}
	return Caller{credential: &verified.credential}, true
}

// tokenCache holds recently verified OIDC tokens in two generations. It is keyed by the token
// itself, because hashing a long token on every request would cost more than the rest of the check,
// and the same process already holds the more valuable lock keys. The zero value is an empty cache.
type tokenCache struct {
	mu       sync.RWMutex // guards the fields below
	new, old map[string]*verifiedToken
}

// maxCached is the size of each generation. An OIDC token takes one or two kilobytes.
const maxCached = 5000

func (c *tokenCache) get(token string) *verifiedToken {
	c.mu.RLock()
	verified, isNew := c.new[token]
	if !isNew {
		verified = c.old[token]
	}
	c.mu.RUnlock()

	if verified != nil && !isNew {
		c.add(strings.Clone(token), verified)
	}
	return verified
}

// add caches a token. When the new generation is full it becomes the old one, which evicts the
// tokens that were not used since the previous rotation.
func (c *tokenCache) add(token string, verified *verifiedToken) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.new == nil || len(c.new) >= maxCached {
		c.new, c.old = make(map[string]*verifiedToken), c.new
	}
	c.new[token] = verified
}
