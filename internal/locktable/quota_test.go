package locktable

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// quotaCommands returns commands with identities for the golden log, which the generator lacks.
func quotaCommands() []*command.Command {
	a := proto.CloneOf(putAccess("web", "lock:*").GetPutAccessToken().GetAccessToken())
	a.MaxLocks, a.MaxWaiting = 3, 1
	cmds := []*command.Command{command.FromPutAccessToken(&command.PutAccessToken{AccessToken: a})}
	for _, x := range []struct {
		lock, key, identity string
		wait                int64
	}{
		// the last exceeds the quota
		{"share1", "s1", "web ann", 0},
		{"share2", "s2", "web", 0},
		{"share1", "s3", "web ben", -1},
		{"share3", "s4", "web", 0},
		// no quota
		{"share4", "s5", "ops", 0},
		{"share4", "s6", "ops", -1},
		{"share4", "s7", "ops", -1},
	} {
		cmds = append(cmds, command.FromAcquire(&command.Acquire{Name: x.lock, Key: pad(x.key), Ttl: 1e9, Wait: x.wait, Owner: Verified(x.identity, "")}))
	}
	return cmds
}

// codesOf abbreviates each outcome to a letter: granted, waiting, share used (the quota is
// exceeded), released or done.
func codesOf(out []Outcome) string {
	var b strings.Builder
	for _, o := range out {
		b.WriteString(map[Code]string{Granted: "g", Waiting: "w", ShareUsed: "s", Released: "r", Done: "d"}[o.Code])
	}
	return b.String()
}

func TestRequestLargerThanTheQuotaIsExplained(t *testing.T) {
	table := New(DefaultSettings())
	table.Apply(0, []*command.Command{command.FromRaise(&command.Raise{Version: 6}), quotaCommands()[0]})
	set := []*command.SetMember{{Name: "a"}, {Name: "b"}, {Name: "c"}, {Name: "d"}}
	out, _ := table.Apply(1, []*command.Command{command.FromAcquire(&command.Acquire{Set: set, Key: pad("k"), Ttl: 1e9, Owner: Verified("web", "")})})
	const want = `the request is for 4 locks, but the whole quota (max_locks) of access token "web" is 3`
	if out[0].Code != ShareUsed || out[0].Detail != want {
		t.Errorf("got code %d and %q, want ShareUsed and %q", out[0].Code, out[0].Detail, want)
	}
}

// The clients of one access token cannot exceed its quotas, and each release frees quota.
func TestLockAndWaiterQuotas(t *testing.T) {
	table := New(DefaultSettings())
	table.Apply(0, []*command.Command{command.FromRaise(&command.Raise{Version: 3})})
	out, _ := table.Apply(1, quotaCommands())
	if got := codesOf(out); got != "dggwsgww" {
		t.Fatalf("got outcomes %s, want dggwsgww", got)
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
		release("share2", "s2"), set("u1", 0, "u", "v"), release("share1", "s1"), // s3 now holds share1
		set("u2", 0, "u", "v"), task, release("share1", "s3"), task,
		set("u3", -1, "u", "w"),
	})
	if got := codesOf(out); got != "rsrgsrgs" {
		t.Errorf("got outcomes %s, want rsrgsrgs", got)
	}
	if err := table.CheckInvariants(); err != nil {
		t.Error(err)
	}
	snapshot, err := snapshotBytes(table.Snapshot(), 10)
	if err != nil {
		t.Fatal(err)
	}
	restored, err := Restore(bytes.NewReader(snapshot)) // also checks the invariants
	if err != nil {
		t.Fatal(err)
	}
	for _, table := range []*Table{table, restored} {
		if out, _ := table.Apply(3, []*command.Command{set("u4", 0, "x")}); codesOf(out) != "s" {
			t.Errorf("got %+v, want ShareUsed", out)
		}
	}
	table.Apply(1e12, nil) // everything expires, including the resulting grants
	table.Apply(2e12, nil)
	if err := table.CheckInvariants(); err != nil || table.usage["web"] != (quotaUsage{tasks: 1}) {
		t.Error(err, table.usage)
	}
}

// quotaTable returns a table with an access token "web" that has all quotas set to 2, and a
// function that runs a script as that access token and checks the last outcome.
func quotaTable(t *testing.T) (*Table, func(script string, want Code)) {
	return quotaTableAt(t, command.Version)
}

func quotaTableAt(t *testing.T, level uint32) (*Table, func(script string, want Code)) {
	table := New(testSettings())
	table.raiseLevel(level)
	a := proto.CloneOf(putAccess("web", "lock:*").GetPutAccessToken().GetAccessToken())
	a.MaxLocks, a.MaxSessions, a.MaxTasks = 2, 2, 2
	if level >= 6 {
		a.MaxRateLimits = 2
	}
	table.Apply(0, []*command.Command{command.FromPutAccessToken(&command.PutAccessToken{AccessToken: a})})
	return table, func(script string, want Code) {
		t.Helper()
		if o, _ := apply(t, table, strings.ReplaceAll(script, "@web", "owner="+Verified("web", "x"))); o.Code != want {
			t.Fatalf("%s: got %+v, want code %d", script, o, want)
		}
		if _, err := snapshotRestore(table); err != nil {
			t.Fatal(err)
		}
		if err := table.CheckInvariants(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRateLimitQuota(t *testing.T) {
	table, expect := quotaTable(t)
	const rate = " slots=5 per=100 ttl=1 @web"
	expect("acquire a r1"+rate+"; release a; acquire b r2"+rate+"; release b", Released)
	expect("acquire c r3"+rate, ShareUsed)
	expect("acquire c r1"+rate+"; release c", Released) // it can still use its own
	if l, _ := table.Lock("r1", 0); l.ChargedTo != "web" {
		t.Errorf("got ChargedTo %q, want web", l.ChargedTo)
	}
	expect("reset r1; acquire d r3"+rate+"; release d", Released)
	expect("limit r2 5 keep; acquire e r4"+rate+"; release e", Released)
	expect("acquire f r5"+rate, ShareUsed)
	expect("acquire f r2"+rate+"; release f", Released) // an operator defines this one
	table.Apply(200e9, nil)
	expect("acquire g r5"+rate, Granted)
	expect("acquire h r6"+rate+"; release h; acquire i r7"+rate, ShareUsed) // a held one counts too
}

// A rate limit counts against the access token that created it, from the request on.
func TestRateLimitsCountAgainstTheirCreator(t *testing.T) {
	_, expect := quotaTable(t)
	const rate = " slots=5 per=100 ttl=1"
	expect("acquire a theirs"+rate+"; acquire b theirs"+rate+" @web; release b", Released)
	expect("acquire c r1"+rate+" @web; release c", Released)
	expect("acquire tree t/ tree=1 ttl=1; acquire d t/r2"+rate+" wait=1 @web", Waiting)
	expect("acquire e t/r3"+rate+" wait=1 @web", ShareUsed)
	expect("release d; acquire e t/r3"+rate+" wait=1 @web", Waiting)
	expect("release tree; release e; acquire f r4"+rate+" @web", ShareUsed)
}

func TestIdleLocksDoNotCountAgainstMaxLocks(t *testing.T) {
	table, expect := quotaTable(t)
	const rate = " slots=5 per=100 ttl=1 @web"
	expect("acquire a r1"+rate+"; release a; acquire b r2"+rate+"; release b", Released)
	expect("acquire c set=x,y ttl=1 lock-delay=100 @web", Granted)
	table.Apply(2e9, nil)
	expect("acquire d set=v,w ttl=1 @web", Granted)
	expect("acquire e z ttl=1 @web", ShareUsed)
}

func TestIdleRateLimitsCountAgainstMaxLocksAtLevel5(t *testing.T) {
	_, expect := quotaTableAt(t, 5)
	const rate = " slots=5 per=100 ttl=1 @web"
	expect("acquire a r1"+rate+"; release a; acquire b r2"+rate+"; release b", Released)
	expect("acquire c r1"+rate+"; release c", Released)
	expect("acquire d db ttl=1 @web", ShareUsed)
	expect("raise 6; acquire d db ttl=1 @web", Granted)
}

func TestLockDelaysCountAgainstMaxLocksAtLevel5(t *testing.T) {
	table, expect := quotaTableAt(t, 5)
	expect("acquire a set=x,y ttl=1 lock-delay=100 @web", Granted)
	table.Apply(2e9, nil)
	expect("acquire b z ttl=1 @web", ShareUsed)
	expect("reset x delay; acquire b z ttl=1 @web", Granted)
}

func TestSessionAndTaskQuotas(t *testing.T) {
	table, expect := quotaTable(t)
	expect("session open other ttl=9; session open s1 ttl=9 @web; session open s2 ttl=9 @web", Opened)
	expect("session open s3 ttl=9 @web", ShareUsed)
	table.Apply(0, []*command.Command{command.FromEndSessions(&command.EndSessions{AccessToken: "web"})})
	expect("session open s3 ttl=9 @web", Opened)
	expect("session renew other", Renewed)

	expect("task claim a t1 ttl=1 keep=-1 @web; task finish a t1; task claim b t2 ttl=1 @web; task fail b t2", Finished)
	expect("task claim c t3 ttl=1 @web", ShareUsed)
	expect("task claim c t2 ttl=1 @web", Granted)
	expect("task forget t1; task claim d t3 ttl=1 @web", Granted)
}

// The sessions that a Txn opens belong to its access token, like those of OpenSession.
func TestTxnSessionsCountAgainstTheQuota(t *testing.T) {
	table, expect := quotaTable(t)
	expect("session open s1 ttl=9 @web", Opened)
	expect("txn a b identity=web a.acquire=k1 a.session=s2 b.acquire=k2 b.session=s3", ShareUsed)
	expect("txn a identity=web a.acquire=k1 a.session=s2", Done)
	expect("session open s3 ttl=9 @web", ShareUsed)
	expect("txn b identity=web b.acquire=k2 b.session=s3", ShareUsed)
	expect("txn a identity=web a.token=1 a.acquire=k3 a.session=s2", Done) // reentry opens none
	expect("txn a identity=web a.token=1 a.holders=2 a.release=2", Done)
	expect("txn b identity=web b.acquire=k2 b.session=s3", Done)

	table.Apply(0, []*command.Command{command.FromEndSessions(&command.EndSessions{AccessToken: "web"})})
	expect("session renew s3", NoSession)
}

// setQuotas replaces all quotas of the access token "web".
func setQuotas(t *testing.T, table *Table, quotas *command.AccessToken) {
	t.Helper()
	put := putAccess("web", "lock:*")
	proto.Merge(put.GetPutAccessToken().GetAccessToken(), quotas)
	if outs, _ := table.Apply(table.Now(), []*command.Command{put}); outs[0].Code != Done {
		t.Fatalf("setting the quotas: %+v", outs[0])
	}
}

func TestWaiterQuotaRejectsOnlyWaiters(t *testing.T) {
	table, expect := quotaTable(t)
	setQuotas(t, table, &command.AccessToken{MaxWaiting: 1})
	expect("acquire h db ttl=9; acquire a db ttl=9 wait=9 @web", Waiting)
	expect("acquire b db ttl=9 wait=9 @web", ShareUsed)
	expect("acquire b free ttl=9 wait=9 @web", Granted)
	expect("release h; acquire c db ttl=9 wait=9 @web", Waiting)
}

// An access token that is above a lowered quota can still do whatever does not add to it.
func TestLoweredQuotaRejectsOnlyGrowth(t *testing.T) {
	t.Run("locks and sessions", func(t *testing.T) {
		table, expect := quotaTable(t)
		expect("txn a b identity=web a.acquire=k1 a.session=s1 b.acquire=k2 b.session=s2", Done)
		setQuotas(t, table, &command.AccessToken{MaxLocks: 1, MaxSessions: 1})
		expect("txn a identity=web a.token=1 a.renew=9", Done)
		expect("txn a identity=web a.token=1 a.release=1", Done)
	})

	const rate = " slots=5 per=100 ttl=1 @web"
	const twoRateLimits = "acquire a r1" + rate + "; release a; acquire b r2" + rate + "; release b"
	t.Run("rate limits", func(t *testing.T) {
		table, expect := quotaTable(t)
		expect(twoRateLimits, Released)
		setQuotas(t, table, &command.AccessToken{MaxRateLimits: 1})
		expect("acquire c r1"+rate, Granted)
	})
	t.Run("idle locks at level 5", func(t *testing.T) {
		table, expect := quotaTableAt(t, 5)
		expect(twoRateLimits, Released)
		setQuotas(t, table, &command.AccessToken{MaxLocks: 1})
		expect("acquire c r1"+rate, Granted)
		expect("acquire theirs db shared ttl=1; acquire d db shared ttl=1 @web", ShareUsed)
	})
}

// Each case runs its first script, lets the leases with a TTL of one second expire, and runs its
// second script.
func TestWhoIsChargedForALock(t *testing.T) {
	const (
		rate    = " r slots=5 per=100"
		delayed = "acquire a r ttl=1 lock-delay=100 @web"
	)
	for name, c := range map[string]struct {
		level          uint32
		before, after  string
		wantRateLimits uint64 // of web
		wantChargedTo  string
	}{
		"idle rate limit":                  {11, "acquire a" + rate + " ttl=1 @web", "", 1, "web"},
		"rate limit in use":                {11, "acquire a" + rate + " ttl=9 @web", "", 1, ""},
		"rate limit that an operator sets": {11, "acquire a" + rate + " ttl=1 @web", "limit r 5 keep", 0, ""},
		"lock delay on another's rate limit": {
			11, "acquire a" + rate + " ttl=1 @web; acquire b" + rate + " ttl=1 lock-delay=50 @db", "", 1, "web",
		},
		"lock delay":                      {11, delayed, "", 0, "web"},
		"lock delay with a waiter":        {11, delayed, "acquire b r ttl=9 wait=9", 0, ""},
		"lock delay and a later expiry":   {11, "acquire a r shared ttl=1 lock-delay=100 @web; acquire b r shared ttl=1 @db", "", 0, "web"},
		"rate limit during a lock delay":  {11, "acquire a r ttl=1 lock-delay=100 @db", "acquire b" + rate + " ttl=9 wait=9 @web", 1, ""},
		"level 4 charges nobody":          {4, "acquire a" + rate + " ttl=1 @web", "", 0, ""},
		"level 5 charges the first grant": {5, "acquire a" + rate + " ttl=1 @web; acquire b" + rate + " ttl=1 @db", "", 1, "web"},
		"level 5 charges no waiter":       {5, "", "acquire t t/ tree=1 ttl=9; acquire a t/r slots=5 per=100 ttl=9 wait=9 @web", 0, ""},
		"level 5 charges no grant under a limit": {
			5, "limit r 5 per=100; acquire a r ttl=1 @web", "limit r", 0, "",
		},
	} {
		t.Run(name, func(t *testing.T) {
			table := New(testSettings())
			table.raiseLevel(c.level)
			owners := strings.NewReplacer("@web", "owner="+Verified("web", ""), "@db", "owner="+Verified("db", ""))
			apply(t, table, owners.Replace(c.before))
			table.Apply(2e9, nil)
			apply(t, table, owners.Replace(c.after))

			for _, table := range []*Table{table, restored(t, table)} {
				want := Capacity{Resource: ResourceRateLimits, Used: c.wantRateLimits}
				if got := table.Quotas(&command.AccessToken{Name: "web"}); !slices.Contains(got, want) {
					t.Errorf("got the quotas %+v, want %+v", got, want)
				}
				if lock, _ := table.Lock("r", 0); lock.ChargedTo != c.wantChargedTo {
					t.Errorf("got ChargedTo %q, want %q", lock.ChargedTo, c.wantChargedTo)
				}
			}
		})
	}
}

// A skipped run starts no attempt, but its caller becomes the owner of the record.
func TestSkippedRunCountsAgainstItsCaller(t *testing.T) {
	_, expect := quotaTable(t)
	const late = " ttl=1 every=100 from=100 to=200 start-within=10"
	expect("calendar at=150; task claim a t1"+late+" @web; task claim b t2"+late+" @web", NotClaimable)
	expect("task claim c t3 ttl=1 @web", ShareUsed)
	expect("calendar at=250; task claim d t1 ttl=1 every=100 from=200 to=300 start-within=10", NotClaimable)
	expect("task claim c t3 ttl=1 @web", Granted)
}
