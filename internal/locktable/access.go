package locktable

import (
	"crypto/sha1"
	"crypto/sha256"
	"errors"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// The table keeps the accesses, so that all nodes agree on them and a revocation counts at once. Package rights says what a right means.

// MaxAccessTokens is how many there can be.
const MaxAccessTokens = 1000

const (
	maxAccessName = 100 // bytes
	maxRights     = 100 // of one
	maxAccessText = 1100
)

// AccessTokens say who may use the server, in the order of their names. The list and its elements are immutable: after a change there is a new
// pointer.
type AccessTokens struct {
	All []*command.AccessToken
	// Changes counts the changes.
	Changes uint64
}

// Seen identifies this list in a command that was made by looking at it.
func (a *AccessTokens) Seen() uint64 { return a.Changes + 1 }

// changedSince reports whether there were changes that the author of a command has not seen.
func (a *AccessTokens) changedSince(seen uint64) bool { return seen != 0 && seen != a.Seen() }

// find returns where an access of that name is, or would be.
func (a *AccessTokens) find(name string) (int, bool) {
	return slices.BinarySearchFunc(a.All, name, func(a *command.AccessToken, n string) int { return strings.Compare(a.GetName(), n) })
}

// CheckAccessToken returns what is wrong with an access, or nil.
func CheckAccessToken(a *command.AccessToken) error {
	switch {
	case a.GetName() == "" || len(a.GetName()) > maxAccessName:
		return errors.New("the name of a token has 1 to " + strconv.Itoa(maxAccessName) + " bytes")
	case strings.ContainsAny(a.GetName(), " /\\?#%"):
		return errors.New(`the name of a token has no blank and none of / \ ? # %`)
	case len(a.GetRights()) == 0 || len(a.GetRights()) > maxRights:
		return errors.New("a token has 1 to " + strconv.Itoa(maxRights) + " rights")
	case a.GetExpires() < 0:
		return errors.New("the token ends before it begins")
	}
	if err := checkProof(a); err != nil {
		return err
	}
	texts := append([]string{a.GetName(), a.GetBy(), a.GetIssuer(), a.GetAudience(), a.GetCertificate()}, a.GetRights()...)
	for _, c := range a.GetClaims() {
		texts = append(append(texts, c.GetName()), c.GetValues()...)
	}
	for _, s := range texts {
		if len(s) > maxAccessText {
			return errors.New("a text of the token is longer than " + strconv.Itoa(maxAccessText) + " bytes")
		}
		if err := checkText("a text of the token", s, false); err != nil {
			return err
		}
	}
	return nil
}

// checkProof checks that an access has exactly one proof: a secret, an issuer or a certificate.
func checkProof(a *command.AccessToken) error {
	secret, issuer, certificate := len(a.GetSha256()) > 0, a.GetIssuer() != "", a.GetCertificate() != ""
	switch {
	case secret && !issuer && !certificate:
		if len(a.GetSha256()) != sha256.Size || len(a.GetSha1Twice()) != sha1.Size {
			return errors.New("the hashes of the token are malformed")
		}
		return nil
	case issuer && !secret && !certificate:
		if len(a.GetClaims()) == 0 || len(a.GetClaims()) > maxRights {
			return errors.New("an issuer needs 1 to " + strconv.Itoa(maxRights) + " claims: without any, all that it names would be let in")
		}
		for _, c := range a.GetClaims() {
			if c.GetName() == "" || len(c.GetValues()) == 0 || len(c.GetValues()) > maxRights {
				return errors.New("a claim has a name and 1 to " + strconv.Itoa(maxRights) + " values")
			}
		}
		return nil
	case certificate && !secret && !issuer:
		return nil
	}
	return errors.New("a token has either a secret, or an issuer, or a certificate")
}

func (t *Table) putAccess(p *command.PutAccessToken) Outcome {
	a := p.GetAccessToken()
	if err := CheckAccessToken(a); err != nil {
		return invalid(err)
	}
	if t.access.changedSince(p.GetSeen()) {
		return Outcome{Code: AccessChanged}
	}
	i, known := t.access.find(a.GetName())
	if !known && len(t.access.All) >= MaxAccessTokens {
		return invalid(errors.New("there are " + strconv.Itoa(MaxAccessTokens) + " tokens, which is as many as can be"))
	}
	all := slices.Clone(t.access.All)
	if known {
		all[i] = proto.CloneOf(a)
	} else {
		all = slices.Insert(all, i, proto.CloneOf(a))
	}
	t.access = &AccessTokens{all, t.access.Changes + 1}
	return Outcome{Code: Done}
}

func (t *Table) removeAccess(r *command.RemoveAccessToken) Outcome {
	if t.access.changedSince(r.GetSeen()) {
		return Outcome{Code: AccessChanged}
	}
	i, known := t.access.find(r.GetName())
	if !known {
		return Outcome{Code: NotHeld}
	}
	t.access = &AccessTokens{slices.Delete(slices.Clone(t.access.All), i, i+1), t.access.Changes + 1}
	return Outcome{Code: Done}
}

// AccessToken returns the accesses.
func (t *Table) AccessToken() *AccessTokens { return t.access }

// restoreAccess reads the accesses of a snapshot.
func (r *restorer) restoreAccess(h *command.SnapshotHeader) error {
	list := h.GetAccessToken()
	for i, a := range list {
		if err := CheckAccessToken(a); err != nil {
			return bad("%w", err)
		}
		if i > 0 && list[i-1].GetName() >= a.GetName() {
			return bad("its tokens are out of order")
		}
	}
	if len(list) > MaxAccessTokens {
		return bad("it has too many tokens")
	}
	r.table.access = &AccessTokens{list, h.GetAccessChanges()}
	return nil
}
