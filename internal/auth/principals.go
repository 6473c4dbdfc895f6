package auth

import (
	"crypto/sha256"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// roll is who is let in, in a form that answers quickly.
type roll struct {
	from     *locktable.AccessTokens
	members  []*member // in the order of their names
	byName   map[string]*member
	bySecret map[[sha256.Size]byte]*member
	byIssuer map[string][]*member // in the order of their names
	byTitle  map[string][]*member // by the name in a certificate, likewise
	vouched  memory
}

// member is somebody with a token, or whom others vouch for.
type member struct {
	of     *roll
	access *command.AccessToken
	rights acl.Set
	hashes *KeyHashes // nil: it has no secret
	itself proof
}

// roll returns who is let in, or nil as long as the server has not heard of all that was decided before it started.
func (au *Authenticator) roll() *roll {
	now := au.tokens()
	if now == nil {
		return nil
	}
	r := au.known.Load()
	if r == nil || r.from != now {
		r = newRoll(now)
		au.known.Store(r)
	}
	return r
}

func newRoll(from *locktable.AccessTokens) *roll {
	r := &roll{
		from: from, byName: map[string]*member{}, bySecret: map[[sha256.Size]byte]*member{}, byIssuer: map[string][]*member{}, byTitle: map[string][]*member{},
	}
	for _, a := range from.All {
		m := &member{of: r, access: a}
		m.itself.member = m
		// Rights that a newer version has added are skipped: they are about what this one cannot do.
		m.rights = acl.Known(a.GetRights())
		if len(a.GetSha256()) > 0 {
			m.hashes = &KeyHashes{}
			copy(m.hashes.SHA256[:], a.GetSha256())
			copy(m.hashes.SHA1Twice[:], a.GetSha1Twice())
			r.bySecret[m.hashes.SHA256] = m
		}
		if a.GetIssuer() != "" {
			r.byIssuer[a.GetIssuer()] = append(r.byIssuer[a.GetIssuer()], m)
		}
		if title := a.GetCertificate(); title != "" {
			r.byTitle[title] = append(r.byTitle[title], m)
		}
		r.members = append(r.members, m)
		r.byName[a.GetName()] = m
	}
	return r
}

// present returns what has become of a member whom the caller has proved to be, or nil if the same proof would not do any more.
func (r *roll) present(m *member) *member {
	if m.of == r {
		return m
	}
	now := r.byName[m.access.GetName()]
	if now != nil && command.SameProof(now.access, m.access) {
		return now
	}
	return nil
}

// over tells whether the member's time, or that of its proof, has run out.
func (m *member) over(until time.Time) bool {
	if m.access.GetExpires() == 0 && until.IsZero() {
		return false
	}
	now := time.Now()
	return m.access.GetExpires() != 0 && now.UnixNano() >= m.access.GetExpires() || !until.IsZero() && !now.Before(until)
}
