package locktable

import (
	"errors"
	"strconv"
	"strings"
)

// An owner is the name that a client gives itself. The verified identity of an authenticated client
// is stored in the same string, before identitySeparator, because the two are always shown
// together. Clients cannot send that character.
const identitySeparator = "\x1f"

// MaxIdentity is the maximum length of an identity in bytes.
const MaxIdentity = 256

// Verified joins a client's verified identity, which may be empty, and its owner.
func Verified(identity, owner string) string {
	if identity == "" {
		return owner
	}
	return identity + identitySeparator + owner
}

// SplitOwner is the inverse of Verified.
func SplitOwner(verifiedOwner string) (identity, owner string) {
	if i := strings.IndexByte(verifiedOwner, identitySeparator[0]); i >= 0 {
		return verifiedOwner[:i], verifiedOwner[i+1:]
	}
	return "", verifiedOwner
}

// checkIdentity validates the identity part and returns the owner part.
func checkIdentity(verifiedOwner string) (owner string, err error) {
	identity, owner := SplitOwner(verifiedOwner)
	if len(identity) > MaxIdentity {
		return owner, errors.New("the identity is longer than " + strconv.Itoa(MaxIdentity) + " bytes")
	}
	return owner, checkText("the identity", identity, false)
}

// effectiveOwner returns the owner of a claim, falling back to the owner of its session.
func effectiveOwner(own, session string) string {
	identity, owner := SplitOwner(own)
	if owner != "" || session == "" {
		return own
	}
	known, owner := SplitOwner(session)
	if identity == "" {
		identity = known
	}
	return Verified(identity, owner)
}

// DisplayOwner formats a verified owner for display, as "owner (identity)". It omits empty parts.
func DisplayOwner(verifiedOwner string) string {
	identity, owner := SplitOwner(verifiedOwner)
	switch {
	case identity == "":
		return owner
	case owner == "":
		return identity
	}
	return owner + " (" + identity + ")"
}
