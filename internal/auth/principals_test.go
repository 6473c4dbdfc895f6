package auth

import (
	"fmt"
	"slices"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

func TestChangeOfOneAccessTokenParsesNoOther(t *testing.T) {
	newToken := func(i int, permission string) *command.AccessToken {
		name := fmt.Sprintf("team-%04d", i)
		return &command.AccessToken{Name: name, Sha256: HashKey(name).SHA256[:], Rights: []string{permission}}
	}
	list := &locktable.AccessTokens{}
	for i := range locktable.MaxAccessTokens {
		list.All = append(list.All, newToken(i, "lock:*"))
	}
	a := New(func() *locktable.AccessTokens { return list })
	changed, _ := a.Identify("team-0000")
	unchanged, _ := a.Identify("team-0001")

	allocations := testing.AllocsPerRun(1, func() {
		list = &locktable.AccessTokens{All: slices.Clone(list.All)}
		list.All[0] = newToken(0, "read:*")
		if a.Allows(changed, acl.Lock, "db") || !a.Allows(changed, acl.Read, "db") || !a.Allows(unchanged, acl.Lock, "db") {
			t.Error("the callers do not have their current permissions")
		}
	})
	if allocations > locktable.MaxAccessTokens/10 {
		t.Errorf("%.0f allocations for one change among %d access tokens", allocations, len(list.All))
	}
}
