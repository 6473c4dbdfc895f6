package command

import (
	"google.golang.org/protobuf/proto"
)

// SameProof reports whether a and b authenticate the same callers, regardless of permissions.
func SameProof(a, b *AccessToken) bool {
	who := func(a *AccessToken) *AccessToken {
		return &AccessToken{Sha256: a.GetSha256(), Issuer: a.GetIssuer(), Audience: a.GetAudience(), Claims: a.GetClaims(), Certificate: a.GetCertificate()}
	}
	return proto.Equal(who(a), who(b))
}
