package auth

import (
	"crypto/fips140"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/subtle"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/auth/oidc"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// Caller is somebody who asks, as far as it has proved who it is. The zero value has proved nothing.
type Caller struct {
	knows *KeyHashes // of the server's API key
	proof *proof     // of being somebody with a token; nil: none
}

// proof is what a caller has shown. Whether it still counts, and for what, is looked up each time.
type proof struct {
	member *member
	// What the issuer of its identity calls it, "" for a token.
	subject string
	until   time.Time // zero: as long as the token is there
	// By which key an issuer has vouched for it; the zero value where none has.
	oidc.Signature
}

// KeyHashes is what the server keeps of a secret, for protocols whose clients prove that they know it and do not send it.
type KeyHashes struct {
	SHA256    [sha256.Size]byte // of the secret
	SHA1Twice [sha1.Size]byte   // SHA-1 of its SHA-1; zero under FIPS 140, which does not allow that for secrets
}

// HashKey returns what to keep of a secret.
func HashKey(secret string) *KeyHashes {
	k := &KeyHashes{SHA256: sha256.Sum256([]byte(secret))}
	if !fips140.Enabled() {
		once := sha1.Sum([]byte(secret))
		k.SHA1Twice = sha1.Sum(once[:])
	}
	return k
}

// SetAPIKey replaces the key that opens everything; "": there is none. Whoever has shown another key before is a stranger from now on.
func (au *Authenticator) SetAPIKey(key string) {
	if key == "" {
		au.key.Store(nil)
		return
	}
	k := HashKey(key)
	if old := au.key.Load(); old == nil || *old != *k {
		au.key.Store(k)
	}
}

// Identify returns who sends a secret: the server's API key, a token, or the token of an issuer that the server trusts. Anything else is
// refused with CodeUnauthorized, unless everybody may do everything here.
func (au *Authenticator) Identify(secret string) (Caller, error) {
	r := au.roll()
	if who, ok := r.remembers(secret); ok {
		return who, nil
	}
	sum := sha256.Sum256([]byte(secret))
	key := au.key.Load()
	if key != nil && subtle.ConstantTimeCompare(sum[:], key.SHA256[:]) == 1 {
		return Caller{knows: key}, nil
	}
	if r == nil {
		return Caller{}, errNotKnown
	}
	if m := r.bySecret[sum]; m != nil {
		who := Caller{proof: &m.itself}
		return who, au.Admit(who)
	}
	if len(r.byIssuer) > 0 {
		if who, err := au.identifyByIssuer(r, secret); err != errStranger {
			return who, err
		}
	}
	if key == nil && len(r.members) == 0 {
		return Caller{}, nil
	}
	return Caller{}, errStranger
}

// IdentifyBy is Identify for protocols that do not send the secret: shows tells whether the client has shown that it knows it.
func (au *Authenticator) IdentifyBy(shows func(k *KeyHashes) bool) (Caller, error) {
	key := au.key.Load()
	if key != nil && shows(key) {
		return Caller{knows: key}, nil
	}
	r := au.roll()
	if r == nil {
		return Caller{}, errNotKnown
	}
	for _, m := range r.members {
		if m.hashes != nil && shows(m.hashes) {
			who := Caller{proof: &m.itself}
			return who, au.Admit(who)
		}
	}
	if key == nil && len(r.members) == 0 {
		return Caller{}, nil
	}
	return Caller{}, errStranger
}

var (
	errStranger = apierr.New(apierr.CodeUnauthorized, "This is neither the server's API key nor a token that it knows.")
	errNoKey    = apierr.New(apierr.CodeUnauthorized, "This server wants an API key or a token.")
	errExpired  = apierr.New(apierr.CodeUnauthorized, "This token has expired.")
	errNotKnown = apierr.New(apierr.CodeUnavailable, "The server does not know yet who may use it: it has just started, or most members of its cluster do not answer. Ask again in a moment.")
	errNoSigner = apierr.New(apierr.CodeUnauthorized, "The issuer of this token has withdrawn the key that it is signed with.")
)

// Admit tells whether the caller is let in: nil, or the refusal CodeUnauthorized. Whatever a door does for a Client asks it by itself, so that no
// door can forget to.
func (au *Authenticator) Admit(who Caller) error {
	_, err := au.Permissions(who)
	return err
}

// everything is what the API key allows, and what all may do on a server without keys.
var everything = acl.Set{{Permission: acl.Admin}}

// Permissions returns what the caller may do now.
func (au *Authenticator) Permissions(who Caller) (acl.Set, error) {
	key := au.key.Load()
	if key != nil && who.knows == key {
		return everything, nil
	}
	r := au.roll()
	switch {
	case r == nil && key != nil && who.proof == nil: // whoever else may come in, this one has shown nothing
		return nil, errNoKey
	case r == nil:
		return nil, errNotKnown
	case who.proof != nil:
		m := r.present(who.proof.member)
		switch {
		case m == nil:
			return nil, errStranger
		case m.over(who.proof.until):
			return nil, errExpired
		case !who.proof.KeyIsCurrent():
			return nil, errNoSigner
		}
		return m.rights, nil
	case key != nil || len(r.members) > 0:
		return nil, errNoKey
	}
	return everything, nil
}

// Allows tells whether the caller has the right on the name.
func (au *Authenticator) Allows(who Caller, right acl.Permission, name string) bool {
	set, err := au.Permissions(who)
	return err == nil && set.Allows(right, name)
}

// Require refuses a caller that lacks the right on the name; "": on all names.
func (au *Authenticator) Require(who Caller, right acl.Permission, name string) error {
	set, err := au.Permissions(who)
	switch {
	case err != nil:
		return err
	case name != "" && set.Allows(right, name), name == "" && set.Everywhere(right):
		return nil
	}
	return lacks(right, name)
}

func lacks(right acl.Permission, name string) error {
	g := acl.Grant{Permission: right, Name: name, Prefix: name == ""}
	return apierr.New(apierr.CodeForbidden, "Your token lacks the right "+g.String()+".")
}

// IdentityOf is how the server knows the caller: the name of its token, followed by what an issuer calls it; "" for the API key, and where there
// is none.
func (au *Authenticator) IdentityOf(who Caller) string {
	p := who.proof
	switch {
	case p == nil:
		return ""
	case p.subject == "":
		return p.member.access.GetName()
	}
	id := p.member.access.GetName() + " " + p.subject
	return strings.ToValidUTF8(id[:min(len(id), locktable.MaxIdentity)], "") // without half a character
}

// HasAPIKey tells whether the server has an API key.
func (au *Authenticator) HasAPIKey() bool { return au.key.Load() != nil }

// Principal says for the log by whose right the caller acts.
func (au *Authenticator) Principal(who Caller) string {
	switch {
	case who.proof != nil:
		return "token " + au.IdentityOf(who)
	case who.knows != nil:
		return "api key"
	}
	return "anybody"
}

// IsAnonymous tells whether the caller has proved nothing, and needs not.
func (au *Authenticator) IsAnonymous(who Caller) bool { return who == Caller{} }

// Check refuses what a caller with these rights may not do.
func Check(set acl.Set, needs func() (acl.Permission, []string)) error {
	if len(set) == 1 && set[0].Permission == acl.Admin { // nearly always
		return nil
	}
	right, names := needs()
	if len(names) == 0 && !set.Somewhere(right) {
		return lacks(right, "")
	}
	for _, name := range names {
		if !set.Allows(right, name) {
			return lacks(right, name)
		}
	}
	return nil
}

// CanRead returns what tells whether the caller may look at the lock or task of a name, at the moment when it is asked.
func (au *Authenticator) CanRead(who Caller) func(name string) bool {
	return func(name string) bool { return au.Allows(who, acl.Read, name) }
}
