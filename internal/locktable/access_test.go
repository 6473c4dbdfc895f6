package locktable

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

func putAccess(name string, rights ...string) *command.Command {
	return command.FromPutAccessToken(&command.PutAccessToken{AccessToken: &command.AccessToken{
		Name: name, Sha256: bytes.Repeat([]byte{7}, 32), Sha1Twice: bytes.Repeat([]byte{7}, 20), Rights: rights, Expires: 9, Created: 5, By: "ann",
	}})
}

// putWithOldSecrets stores an access token that has n old secrets.
func putWithOldSecrets(name string, n int) *command.Command {
	put := putAccess(name, "admin")
	token := put.GetPutAccessToken().GetAccessToken()
	for i := range byte(n) {
		token.OldSecrets = append(token.OldSecrets, &command.OldSecret{
			Sha256: bytes.Repeat([]byte{i}, 32), Sha1Twice: bytes.Repeat([]byte{i}, 20), Expires: 8,
		})
	}
	return put
}

func removeAccess(name string) *command.Command {
	return command.FromRemoveAccessToken(&command.RemoveAccessToken{Name: name})
}

// accessCommands returns access token commands for the golden log, which the generator lacks.
func accessCommands() []*command.Command {
	return []*command.Command{
		putAccess("ci", "lock:web/*"), putAccess("ops", "admin"), putAccess("ci", "look:*"), removeAccess("ops"), removeAccess("ops"), putAccess("", "admin"),
		command.FromPutAccessToken(&command.PutAccessToken{AccessToken: putAccess("late", "admin").GetPutAccessToken().GetAccessToken(), Seen: 2}),
		command.FromRemoveAccessToken(&command.RemoveAccessToken{Name: "ci", Seen: 4}),
	}
}

// accessCommand returns the model's outcome for an access token command, or nil for other commands.
func (m *model) accessCommand(c *command.Command) *Outcome {
	if m.access == nil {
		m.access = map[string]bool{}
	}
	if p := c.GetPutAccessToken(); p != nil {
		if p.GetAccessToken().GetName() == "" || len(p.GetAccessToken().GetOldSecrets()) > 3 {
			return &mInvalid
		}
		m.access[p.GetAccessToken().GetName()] = true
		return &Outcome{Code: Done}
	}
	if r := c.GetRemoveAccessToken(); r != nil {
		if !m.access[r.GetName()] {
			return &Outcome{Code: NotHeld}
		}
		delete(m.access, r.GetName())
		return &Outcome{Code: Done}
	}
	return nil
}

func TestAccess(t *testing.T) {
	table := New(DefaultSettings())
	table.Apply(0, []*command.Command{command.FromRaise(&command.Raise{Version: 3})})
	var codes []Code
	out, _ := table.Apply(1, accessCommands())
	for _, o := range out {
		codes = append(codes, o.Code)
	}
	if !slices.Equal(codes, []Code{Done, Done, Done, Done, NotHeld, Invalid, AccessChanged, AccessChanged}) {
		t.Errorf("outcomes: %v", codes)
	}
	before := table.AccessTokens().All
	snapshot, err := snapshotBytes(table.Snapshot(), 10)
	if err != nil {
		t.Fatal(err)
	}
	again, err := Restore(bytes.NewReader(snapshot))
	if err != nil {
		t.Fatal(err)
	}
	if a := again.AccessTokens().All; len(a) != 1 || a[0].GetName() != "ci" || a[0].GetRights()[0] != "look:*" || again.Hash() != table.Hash() {
		t.Errorf("after a snapshot: %v", a)
	}
	table.Apply(2, []*command.Command{removeAccess("ci")})
	if len(before) != 1 || len(table.AccessTokens().All) != 0 {
		t.Error("a returned list was modified, or the access token still exists")
	}
	for i := range MaxAccessTokens + 1 {
		out, _ = table.Apply(3, []*command.Command{putAccess(strconv.Itoa(i), "admin")})
	}
	if out[0].Code != Invalid || len(table.AccessTokens().All) != MaxAccessTokens {
		t.Errorf("got %v with %d access tokens", out[0].Code, len(table.AccessTokens().All))
	}
	if out, _ = table.Apply(4, []*command.Command{putAccess("0", "look:*")}); out[0].Code != Done {
		t.Errorf("changing an access token at the limit: got %v", out[0].Code)
	}
}

func TestCheckAccess(t *testing.T) {
	good := func() *command.AccessToken {
		return proto.CloneOf(putAccess("ci", "admin").GetPutAccessToken().GetAccessToken())
	}
	if err := CheckAccessToken(good()); err != nil {
		t.Error(err)
	}
	oidc := func(a *command.AccessToken, claims ...*command.Claimed) {
		a.Sha256, a.Issuer, a.Claims = nil, "https://issuer.example", claims
	}
	subject := &command.Claimed{Name: "sub", Values: []string{"ci"}}
	for name, c := range map[string]struct {
		change func(a *command.AccessToken)
		want   string
	}{
		"long name":              {func(a *command.AccessToken) { a.Name = strings.Repeat("x", 101) }, "1 to 100 bytes"},
		"slash in the name":      {func(a *command.AccessToken) { a.Name = "a/b" }, "a space"},
		"no permissions":         {func(a *command.AccessToken) { a.Rights = nil }, "1 to 100 permissions"},
		"too many permissions":   {func(a *command.AccessToken) { a.Rights = slices.Repeat(a.Rights, 101) }, "1 to 100 permissions"},
		"secret and issuer":      {func(a *command.AccessToken) { a.Issuer = "https://issuer.example" }, "exactly one of a secret"},
		"secret and certificate": {func(a *command.AccessToken) { a.Certificate = "host" }, "exactly one of a secret"},
		"no credential":          {func(a *command.AccessToken) { a.Sha256 = nil }, "exactly one of a secret"},
		"issuer and certificate": {func(a *command.AccessToken) {
			oidc(a, subject)
			a.Certificate = "host"
		}, "exactly one of a secret"},
		"no claims":            {func(a *command.AccessToken) { oidc(a) }, "requires 1 to 100 claims"},
		"too many claims":      {func(a *command.AccessToken) { oidc(a, slices.Repeat([]*command.Claimed{subject}, 101)...) }, "requires 1 to 100 claims"},
		"claim without a name": {func(a *command.AccessToken) { oidc(a, &command.Claimed{Values: subject.Values}) }, "must have a name"},
		"claim without values": {func(a *command.AccessToken) { oidc(a, &command.Claimed{Name: "sub"}) }, "1 to 100 values"},
		"too many values": {func(a *command.AccessToken) {
			oidc(a, &command.Claimed{Name: "sub", Values: slices.Repeat(subject.Values, 101)})
		}, "1 to 100 values"},
		"short hash":        {func(a *command.AccessToken) { a.Sha256 = a.Sha256[1:] }, "malformed"},
		"short SHA-1 hash":  {func(a *command.AccessToken) { a.Sha1Twice = a.Sha1Twice[1:] }, "malformed"},
		"control character": {func(a *command.AccessToken) { a.By = "\x1f" }, "control character"},
		"long field":        {func(a *command.AccessToken) { a.By = strings.Repeat("x", 1101) }, "longer than"},
	} {
		a := good()
		c.change(a)
		if err := CheckAccessToken(a); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want an error with %q", name, err, c.want)
		}
	}
}

// The verified identity is reported wherever the owner is.
func TestIdentity(t *testing.T) {
	table := New(DefaultSettings())
	table.Apply(0, []*command.Command{command.FromRaise(&command.Raise{Version: 3})})
	acquire := func(key, session, owner string, ttl int64) *command.Command {
		return command.FromAcquire(&command.Acquire{Name: "db", Key: pad(key), Session: session, Owner: owner, Ttl: ttl, Wait: -1})
	}
	out, _ := table.Apply(1, []*command.Command{
		command.FromOpenSession(&command.OpenSession{Id: pad("s"), Ttl: 1e9, Owner: Verified("web", "ann")}),
		acquire("a", "", Verified("ops", "ben"), 1e9), acquire("b", pad("s"), "", 0), acquire("c", pad("s"), Verified("ci", ""), 0),
		acquire("d", pad("s"), Verified("ci", "cid"), 0), acquire("e", "", Verified("x", "a"+identitySeparator), 1e9),
		acquire("f", "", Verified(strings.Repeat("x", MaxIdentity+1), ""), 1e9),
	})
	if out[5].Code != Invalid || out[6].Code != Invalid {
		t.Errorf("bad identities: %v, %v", out[5], out[6])
	}
	l, _ := table.Lock("db", 10)
	owners := []string{l.Holders[0].Owner}
	for _, w := range l.Waiters {
		owners = append(owners, w.Owner)
	}
	if want := []string{Verified("ops", "ben"), Verified("web", "ann"), Verified("ci", "ann"), Verified("ci", "cid")}; !slices.Equal(owners, want) {
		t.Errorf("got owners %q, want %q", owners, want)
	}
	out, _ = table.Apply(2, []*command.Command{command.FromHandOver(&command.HandOver{Name: "db", Key: pad("a"), To: "ben"})})
	if out[0].Code != NoSuccessor {
		t.Errorf("handed over to the wrong owner: %v", out[0])
	}
}

func TestInvalidOldSecretsAreRejected(t *testing.T) {
	for want, damage := range map[string]func(*command.AccessToken){
		"at most 3":        func(a *command.AccessToken) { a.OldSecrets = append(a.OldSecrets, a.OldSecrets[0]) },
		"malformed":        func(a *command.AccessToken) { a.OldSecrets[1].Sha256 = []byte{1} },
		"are malformed":    func(a *command.AccessToken) { a.OldSecrets[2].Sha1Twice = nil },
		"an expiry time":   func(a *command.AccessToken) { a.OldSecrets[0].Expires = 0 },
		"without a secret": func(a *command.AccessToken) { a.Sha256, a.Certificate = nil, "web.example" },
	} {
		token := putWithOldSecrets("web", MaxOldSecrets).GetPutAccessToken().GetAccessToken()
		if err := CheckAccessToken(token); err != nil {
			t.Fatal(err)
		}

		damage(token)

		if err := CheckAccessToken(token); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want one with %q", err, want)
		}
	}
}
