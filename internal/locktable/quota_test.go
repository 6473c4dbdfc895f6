package locktable

import (
	"bytes"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// quotaCommands are for the golden log: chance brings no identities.
func quotaCommands() []*command.Command {
	a := proto.CloneOf(putAccess("web", "lock:*").GetPutAccessToken().GetAccessToken())
	a.MaxLocks, a.MaxWaiting = 3, 1
	cmds := []*command.Command{command.FromPutAccessToken(&command.PutAccessToken{AccessToken: a})}
	for _, x := range []struct {
		lock, key, identity string
		wait                int64
	}{
		{"share1", "s1", "web ann", 0}, {"share2", "s2", "web", 0}, {"share1", "s3", "web ben", -1}, {"share3", "s4", "web", 0}, // the last is one too many
		{"share4", "s5", "ops", 0}, {"share4", "s6", "ops", -1}, {"share4", "s7", "ops", -1}, // others have no limit
	} {
		cmds = append(cmds, command.FromAcquire(&command.Acquire{Name: x.lock, Key: pad(x.key), Ttl: 1e9, Wait: x.wait, Owner: Verified(x.identity, "")}))
	}
	return cmds
}

func codesOf(out []Outcome) string {
	var b strings.Builder
	for _, o := range out {
		b.WriteString(map[Code]string{Granted: "g", Waiting: "w", ShareUsed: "s", Released: "r", Done: "d"}[o.Code])
	}
	return b.String()
}

// Those with one token cannot take more of the table than it allows, and get their share back with each lock that they give back.
func TestShares(t *testing.T) {
	table := New(DefaultSettings())
	table.Apply(0, []*command.Command{command.FromRaise(&command.Raise{Version: 3})})
	out, _ := table.Apply(1, quotaCommands())
	if got := codesOf(out); got != "dggwsgww" {
		t.Fatal(got)
	}
	set := func(key string, wait int64, names ...string) *command.Command {
		a := &command.Acquire{Key: pad(key), Ttl: 1e9, Wait: wait, Owner: Verified("web", "")}
		for _, n := range names {
			a.Set = append(a.Set, &command.SetMember{Name: n})
		}
		return command.FromAcquire(a)
	}
	release := func(name, key string) *command.Command {
		return command.FromRelease(&command.Release{Name: name, Key: pad(key)})
	}
	task := command.FromClaimTask(&command.ClaimTask{Name: "t", Key: pad("t1"), Ttl: 1e9, Owner: Verified("web", "")})
	out, _ = table.Apply(2, []*command.Command{
		release("share2", "s2"), set("u1", 0, "u", "v"), release("share1", "s1"), // s3 has share1 now
		set("u2", 0, "u", "v"), task, release("share1", "s3"), task,
		set("u3", -1, "u", "w"),
	})
	if got := codesOf(out); got != "rsrgsrgs" {
		t.Error(got)
	}
	if err := table.CheckInvariants(); err != nil {
		t.Error(err)
	}
	snapshot, err := snapshotBytes(table, 10)
	if err != nil {
		t.Fatal(err)
	}
	again, err := Restore(bytes.NewReader(snapshot)) // which checks the invariants
	if err != nil {
		t.Fatal(err)
	}
	for _, table := range []*Table{table, again} {
		if out, _ := table.Apply(3, []*command.Command{set("u4", 0, "x")}); codesOf(out) != "s" {
			t.Error(out)
		}
	}
	table.Apply(1e12, nil) // everything expires, also what is granted by that
	table.Apply(2e12, nil)
	if err := table.CheckInvariants(); err != nil || len(table.shares) != 0 {
		t.Error(err, table.shares)
	}
}
