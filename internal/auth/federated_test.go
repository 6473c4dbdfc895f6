package auth

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/auth/oidc"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// TestExpiredTokens: a token lets nobody in once it has expired, but what it has begun goes on for a while.
func TestExpiredTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoll(&locktable.AccessTokens{All: []*command.AccessToken{{Name: "ci", Issuer: "https://issuer.example"}}})
		m := r.byName["ci"]
		r.vouched.add("short", vouchFor(m, &oidc.Token{Expires: time.Now().Add(5 * time.Minute)}))
		r.vouched.add("long", vouchFor(m, &oidc.Token{Expires: time.Now().Add(2 * time.Hour)}))
		begun := map[string]Caller{}
		for i, want := range []map[string][2]bool{ // remembered, and what is begun goes on
			{"short": {true, true}, "long": {true, true}},
			{"short": {false, true}, "long": {true, true}},
			{"short": {false, false}, "long": {true, true}},
			{"short": {false, false}, "long": {false, false}},
		} {
			for token, w := range want {
				who, ok := r.remembers(token)
				if i == 0 {
					begun[token] = who
				}
				if goesOn := !m.over(begun[token].proof.until); ok != w[0] || goesOn != w[1] {
					t.Errorf("%s at step %d: %v, %v; expected %v", token, i, ok, goesOn, w)
				}
			}
			time.Sleep([]time.Duration{5 * time.Minute, time.Hour, time.Hour, 0}[i])
		}
	})
}

// TestMemoryIsBounded: tokens that are in use stay, the others go.
func TestMemoryIsBounded(t *testing.T) {
	var m memory
	m.add("used", &voucher{})
	m.add("forgotten", &voucher{})
	for i := range 3 * maxRemembered {
		m.add(strconv.Itoa(i), &voucher{})
		if m.get("used") == nil {
			t.Fatalf("a token in use was forgotten after %d others", i)
		}
	}
	if len(m.new)+len(m.old) > 2*maxRemembered || m.get("forgotten") != nil {
		t.Errorf("%d and %d are remembered", len(m.new), len(m.old))
	}
}
