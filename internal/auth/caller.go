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
	apiKey     *KeyHashes  // of the server's API key
	credential *credential // of being somebody with a token; nil: none
}

// credential is what a caller has shown. Whether it still counts, and for what, is looked up each time.
type credential struct {
	principal *principal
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
func (a *Authenticator) SetAPIKey(key string) {
	if key == "" {
		a.key.Store(nil)
		return
	}
	k := HashKey(key)
	if old := a.key.Load(); old == nil || *old != *k {
		a.key.Store(k)
	}
}

// Identify returns who sends a secret: the server's API key, a token, or the token of an issuer that the server trusts. Anything else is
// refused with CodeUnauthorized, unless everybody may do everything here.
func (a *Authenticator) Identify(secret string) (Caller, error) {
	idx := a.currentIndex()
	if caller, ok := idx.cached(secret); ok {
		return caller, nil
	}
	sum := sha256.Sum256([]byte(secret))
	key := a.key.Load()
	if key != nil && subtle.ConstantTimeCompare(sum[:], key.SHA256[:]) == 1 {
		return Caller{apiKey: key}, nil
	}
	if idx == nil {
		return Caller{}, errNotReady
	}
	if p := idx.bySecret[sum]; p != nil {
		caller := Caller{credential: &p.secret}
		return caller, a.Admit(caller)
	}
	if len(idx.byIssuer) > 0 {
		if caller, err := a.identifyByIssuer(idx, secret); err != errUnknownSecret {
			return caller, err
		}
	}
	if key == nil && len(idx.principals) == 0 {
		return Caller{}, nil
	}
	return Caller{}, errUnknownSecret
}

// IdentifyBy is Identify for protocols that do not send the secret: shows tells whether the client has shown that it knows it.
func (a *Authenticator) IdentifyBy(proves func(k *KeyHashes) bool) (Caller, error) {
	key := a.key.Load()
	if key != nil && proves(key) {
		return Caller{apiKey: key}, nil
	}
	idx := a.currentIndex()
	if idx == nil {
		return Caller{}, errNotReady
	}
	for _, p := range idx.principals {
		if p.hashes != nil && proves(p.hashes) {
			caller := Caller{credential: &p.secret}
			return caller, a.Admit(caller)
		}
	}
	if key == nil && len(idx.principals) == 0 {
		return Caller{}, nil
	}
	return Caller{}, errUnknownSecret
}

var (
	errUnknownSecret = apierr.New(apierr.CodeUnauthorized, "The secret matches neither the server's API key nor an access token. Check it for typos, and that the token has not been rotated or revoked.")
	errNoCredentials = apierr.New(apierr.CodeUnauthorized, "This server requires authentication. Send its API key or an access token.")
	errExpired       = apierr.New(apierr.CodeUnauthorized, "The access token has expired. Ask an administrator to extend it.")
	errNotReady      = apierr.New(apierr.CodeUnavailable, "This node cannot authenticate requests yet, because it has not caught up with a quorum since it started. Retry shortly.")
	errKeyWithdrawn  = apierr.New(apierr.CodeUnauthorized, "The OIDC issuer has withdrawn the key that signed this OIDC token. Get a new one.")
)

// Admit tells whether the caller is let in: nil, or the refusal CodeUnauthorized. Whatever a door does for a Client asks it by itself, so that no
// door can forget to.
func (a *Authenticator) Admit(caller Caller) error {
	_, err := a.Permissions(caller)
	return err
}

// allPermissions is what the API key allows, and what all may do on a server without keys.
var allPermissions = acl.Set{{Permission: acl.Admin}}

// Permissions returns what the caller may do now.
func (a *Authenticator) Permissions(caller Caller) (acl.Set, error) {
	key := a.key.Load()
	if key != nil && caller.apiKey == key {
		return allPermissions, nil
	}
	idx := a.currentIndex()
	switch {
	case idx == nil && key != nil && caller.credential == nil: // whoever else may come in, this one has shown nothing
		return nil, errNoCredentials
	case idx == nil:
		return nil, errNotReady
	case caller.credential != nil:
		p := idx.current(caller.credential.principal)
		switch {
		case p == nil:
			return nil, errUnknownSecret
		case p.expired(caller.credential.until):
			return nil, errExpired
		case !caller.credential.KeyIsCurrent():
			return nil, errKeyWithdrawn
		}
		return p.permissions, nil
	case key != nil || len(idx.principals) > 0:
		return nil, errNoCredentials
	}
	return allPermissions, nil
}

// Allows tells whether the caller has the right on the name.
func (a *Authenticator) Allows(caller Caller, perm acl.Permission, name string) bool {
	set, err := a.Permissions(caller)
	return err == nil && set.Allows(perm, name)
}

// Require refuses a caller that lacks the right on the name; "": on all names.
func (a *Authenticator) Require(caller Caller, perm acl.Permission, name string) error {
	set, err := a.Permissions(caller)
	switch {
	case err != nil:
		return err
	case name != "" && set.Allows(perm, name), name == "" && set.Everywhere(perm):
		return nil
	}
	return errForbidden(perm, name)
}

func errForbidden(perm acl.Permission, name string) error {
	g := acl.Grant{Permission: perm, Name: name, Prefix: name == ""}
	return apierr.New(apierr.CodeForbidden, "Permission denied: your access token lacks the permission "+g.String()+".")
}

// IdentityOf is how the server knows the caller: the name of its token, followed by what an issuer calls it; "" for the API key, and where there
// is none.
func (a *Authenticator) IdentityOf(caller Caller) string {
	p := caller.credential
	switch {
	case p == nil:
		return ""
	case p.subject == "":
		return p.principal.token.GetName()
	}
	id := p.principal.token.GetName() + " " + p.subject
	return strings.ToValidUTF8(id[:min(len(id), locktable.MaxIdentity)], "") // without half a character
}

// HasAPIKey tells whether the server has an API key.
func (a *Authenticator) HasAPIKey() bool { return a.key.Load() != nil }

// Principal says for the log by whose right the caller acts.
func (a *Authenticator) Principal(caller Caller) string {
	switch {
	case caller.credential != nil:
		return "token " + a.IdentityOf(caller)
	case caller.apiKey != nil:
		return "api key"
	}
	return "anybody"
}

// IsAnonymous tells whether the caller has proved nothing, and needs not.
func (a *Authenticator) IsAnonymous(caller Caller) bool { return caller == Caller{} }

// Check refuses what a caller with these rights may not do.
func Check(set acl.Set, required func() (acl.Permission, []string)) error {
	if len(set) == 1 && set[0].Permission == acl.Admin { // nearly always
		return nil
	}
	perm, names := required()
	if len(names) == 0 && !set.Somewhere(perm) {
		return errForbidden(perm, "")
	}
	for _, name := range names {
		if !set.Allows(perm, name) {
			return errForbidden(perm, name)
		}
	}
	return nil
}

// CanRead returns what tells whether the caller may look at the lock or task of a name, at the moment when it is asked.
func (a *Authenticator) CanRead(caller Caller) func(name string) bool {
	return func(name string) bool { return a.Allows(caller, acl.Read, name) }
}
