package auth

import (
	"crypto/sha256"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// principalIndex is who is let in, in a form that answers quickly.
type principalIndex struct {
	from       *locktable.AccessTokens
	principals []*principal // in the order of their names
	byName     map[string]*principal
	bySecret   map[[sha256.Size]byte]*principal
	byIssuer   map[string][]*principal // in the order of their names
	byCertName map[string][]*principal // by the name in a certificate, likewise
	verified   tokenCache
}

// principal is somebody with a token, or whom others vouch for.
type principal struct {
	of          *principalIndex
	token       *command.AccessToken
	permissions acl.Set
	hashes      *KeyHashes // nil: it has no secret
	secret      credential
}

// principalIndex returns who is let in, or nil as long as the server has not heard of all that was decided before it started.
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
		// Rights that a newer version has added are skipped: they are about what this one cannot do.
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

// current returns what has become of a member whom the caller has proved to be, or nil if the same proof would not do any more.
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

// expired tells whether the member's time, or that of its proof, has run out.
func (p *principal) expired(until time.Time) bool {
	if p.token.GetExpires() == 0 && until.IsZero() {
		return false
	}
	now := time.Now()
	return p.token.GetExpires() != 0 && now.UnixNano() >= p.token.GetExpires() || !until.IsZero() && !now.Before(until)
}
