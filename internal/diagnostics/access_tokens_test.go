package diagnostics

import (
	"slices"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

func TestWhichAccessTokensAreExpiring(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Now()
	for _, test := range []struct {
		lifetime, left time.Duration
		want           bool
	}{
		{90 * day, 14*day + time.Second, false},
		{90 * day, 14 * day, true},
		{90 * day, -day, true},
		{90 * day, -day - time.Second, false},
		{8 * day, 2*day + time.Second, false},
		{8 * day, 2 * day, true},
		{7 * day, time.Minute, false},
		{7 * day, -time.Minute, false},
	} {
		expires := now.Add(test.left)
		token := AccessToken{Created: expires.Add(-test.lifetime), Expires: expires}
		if got := token.Notices(now); slices.Contains(got, TokenExpiring) != test.want {
			t.Errorf("%v of %v left: got %v", test.left, test.lifetime, got)
		}
	}
}

func TestWhichAccessTokensAreNearTheirQuota(t *testing.T) {
	now := time.Now()
	for name, test := range map[string]struct {
		resource    locktable.Resource
		used, quota uint64
		expires     time.Time
		want        bool
	}{
		"just below":    {resource: locktable.ResourceTasks, used: 79, quota: 100},
		"at 80%":        {resource: locktable.ResourceTasks, used: 4, quota: 5, want: true},
		"a tiny quota":  {resource: locktable.ResourceTasks, used: 4, quota: 4},
		"no quota":      {resource: locktable.ResourceTasks, used: 100},
		"another quota": {resource: locktable.ResourceLocks, used: 5, quota: 5},
		"still valid":   {resource: locktable.ResourceTasks, used: 5, quota: 5, expires: now.Add(time.Second), want: true},
		"expired":       {resource: locktable.ResourceTasks, used: 5, quota: 5, expires: now},
	} {
		token := AccessToken{Expires: test.expires, Quotas: []locktable.Capacity{{Resource: test.resource, Used: test.used, Limit: test.quota}}}
		if got := token.Notices(now); slices.Contains(got, TokenNearQuota) != test.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestOpenAccessTokenIsReportedUntilItExpires(t *testing.T) {
	now := time.Now()
	for name, test := range map[string]struct {
		token AccessToken
		want  bool
	}{
		"restricted":  {AccessToken{}, false},
		"open":        {AccessToken{IsOpen: true}, true},
		"still valid": {AccessToken{IsOpen: true, Expires: now.Add(time.Second)}, true},
		"expired":     {AccessToken{IsOpen: true, Expires: now}, false},
	} {
		if got := test.token.Notices(now); slices.Contains(got, TokenOpen) != test.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestNoticesAboutAccessTokensNameNoLock(t *testing.T) {
	for _, kind := range []Kind{TokenNearQuota, TokenExpiring, TokenOpen} {
		notice := Finding{Kind: kind}
		if got := notice.Subject(); got != "node" {
			t.Errorf("%s: got the subject %q, want node", kind, got)
		}
	}
}

func TestManyAccessTokensShareOneNotice(t *testing.T) {
	now := time.Now()
	var view Cluster
	for _, name := range "abcdefghijkl" {
		view.AccessTokens = append(view.AccessTokens, AccessToken{Name: string(name), Created: now.AddDate(-1, 0, 0), Expires: now})
	}

	found := view.accessTokenFindings(now)
	const want = "12 access tokens are about to expire or recently expired: a, b, c, d, e, f, g, h, i, j and 2 more"
	if len(found) != 1 || found[0].Summary != want || found[0].NeedsAction() {
		t.Errorf("got %+v, want the notice %q", found, want)
	}
}
