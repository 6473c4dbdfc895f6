package locktable

import (
	"errors"
	"strconv"
	"strings"
)

// Owners are the names that clients give themselves. If the server has verified a client, its identity stands before the owner in the same
// text, since both are always shown together. No client can send the character between them.
const identitySeparator = "\x1f"

// MaxIdentity is how many bytes an identity has at most.
const MaxIdentity = 256

// Verified joins the verified identity of a client ("": there is none) and the owner that it names.
func Verified(identity, owner string) string {
	if identity == "" {
		return owner
	}
	return identity + identitySeparator + owner
}

// SplitOwner is the reverse of Verified.
func SplitOwner(verifiedOwner string) (identity, owner string) {
	if i := strings.IndexByte(verifiedOwner, identitySeparator[0]); i >= 0 {
		return verifiedOwner[:i], verifiedOwner[i+1:]
	}
	return "", verifiedOwner
}

// checkIdentity checks the identity before an owner, and returns the owner.
func checkIdentity(verifiedOwner string) (owner string, err error) {
	identity, owner := SplitOwner(verifiedOwner)
	if len(identity) > MaxIdentity {
		return owner, errors.New("the identity is longer than " + strconv.Itoa(MaxIdentity) + " bytes")
	}
	return owner, checkText("the identity", identity, false)
}

// effectiveOwner returns the owner of a claim: its own or, if it names none, that of its session.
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

// Spoken is an owner for people, with its identity in brackets; "" if there is neither.
func Spoken(verifiedOwner string) string {
	identity, owner := SplitOwner(verifiedOwner)
	switch {
	case identity == "":
		return owner
	case owner == "":
		return identity
	}
	return owner + " (" + identity + ")"
}
