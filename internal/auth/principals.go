package auth

import (
	"crypto/sha256"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// principalIndex indexes the access tokens by name, secret hash, OIDC issuer and certificate name,
// for fast authentication. It is rebuilt whenever the access tokens change.
type principalIndex struct {
	from       *locktable.AccessTokens
	principals []*principal // sorted by name
	byName     map[string]*principal
	bySecret   map[[sha256.Size]byte]*principal
	byIssuer   map[string][]*principal // sorted by name
	byCertName map[string][]*principal // sorted by name
	verified   tokenCache
}

// principal is an access token with its parsed permissions.
type principal struct {
	of          *principalIndex
	token       *command.AccessToken
	permissions acl.Set
	hashes      *KeyHashes // nil if the access token has no secret
	secret      credential
}

// currentIndex returns the index of the current access tokens, or nil if the node has not caught up
// with the cluster since it started.
func (a *Authenticator) currentIndex() *principalIndex {
	now := a.tokens()
	if now == nil {
		return nil
	}
	idx := a.index.Load()
	if idx == nil || idx.from != now {
		idx = newPrincipalIndex(now)
		a.index.Store(idx)
		a.throttle.prune(idx)
	}
	return idx
}

func newPrincipalIndex(from *locktable.AccessTokens) *principalIndex {
	idx := &principalIndex{
		from: from, byName: map[string]*principal{}, bySecret: map[[sha256.Size]byte]*principal{}, byIssuer: map[string][]*principal{}, byCertName: map[string][]*principal{},
	}
	for _, a := range from.All {
		p := &principal{of: idx, token: a}
		p.secret.principal = p
		// Permissions that a newer version added are skipped: they cover operations that this
		// version does not have.
		p.permissions = acl.Known(a.GetRights())
		if len(a.GetSha256()) > 0 {
			p.hashes = &KeyHashes{}
			copy(p.hashes.SHA256[:], a.GetSha256())
			copy(p.hashes.SHA1Twice[:], a.GetSha1Twice())
			idx.bySecret[p.hashes.SHA256] = p
		}
		if a.GetIssuer() != "" {
			idx.byIssuer[a.GetIssuer()] = append(idx.byIssuer[a.GetIssuer()], p)
		}
		if name := a.GetCertificate(); name != "" {
			idx.byCertName[name] = append(idx.byCertName[name], p)
		}
		idx.principals = append(idx.principals, p)
		idx.byName[a.GetName()] = p
	}
	return idx
}

// current returns the up-to-date version of a principal that a caller authenticated as earlier, or
// nil if it was revoked or the same credential would no longer be accepted.
func (idx *principalIndex) current(p *principal) *principal {
	if p.of == idx {
		return p
	}
	now := idx.byName[p.token.GetName()]
	if now != nil && command.SameProof(now.token, p.token) {
		return now
	}
	return nil
}

// expired reports whether the access token has expired, or the credential that is valid until the
// given time.
func (p *principal) expired(until time.Time) bool {
	if p.token.GetExpires() == 0 && until.IsZero() {
		return false
	}
	now := time.Now()
	return p.token.GetExpires() != 0 && now.UnixNano() >= p.token.GetExpires() || !until.IsZero() && !now.Before(until)
}
