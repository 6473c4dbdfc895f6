package service

import (
	"strconv"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/auth"
	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// tokenBackend is a Backend that only provides access tokens.
type tokenBackend struct {
	Backend
	access locktable.AccessTokens
}

func (l *tokenBackend) AccessTokens() *locktable.AccessTokens { return &l.access }

// BenchmarkCheck measures what access control adds to an HTTP acquire: authentication,
// authorization and stamping the owner. Compare it with the cost of an acquire/release cycle in
// docs/reference/performance.md.
func BenchmarkCheck(b *testing.B) {
	l := &tokenBackend{}
	for i := range 1000 {
		k := auth.HashKey("secret " + strconv.Itoa(i))
		l.access.All = append(l.access.All, &command.AccessToken{
			Name: "team" + strconv.Itoa(i), Sha256: k.SHA256[:], Sha1Twice: k.SHA1Twice[:], Rights: []string{"look:*", "task:web/*", "lock:web/*"},
		})
	}
	d := New(l, nil)
	b.ReportAllocs()
	for b.Loop() {
		caller, err := d.Identify("secret 500")
		if err != nil {
			b.Fatal(err)
		}
		owner := "worker-7"
		if err := d.Require(caller, acl.Lock, "web/1"); err != nil {
			b.Fatal(err)
		}
		if err := d.authorize(caller, &owner, func() (acl.Permission, []string) { return acl.Lock, []string{"web/1"} }); err != nil {
			b.Fatal(err)
		}
	}
}
