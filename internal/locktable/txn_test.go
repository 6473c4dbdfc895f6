package locktable

import (
	"cmp"
	"fmt"
	"math/rand"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/legacy"
)

// txnCommand parses these steps of a golden script, or returns nil:
//
//	conditional LOCK metadata=M [identity=I] [ttl=T] [if-free=KEY]
//	txn LOCK... [owner=O] [identity=I] [ticket=N] [watch=LOCK] [LOCK.OPTION=VALUE]...
//	    [marker=NAME [marker.deadline=T] [marker.ttl=T] [marker.value=V]]
//
// The options of a lock are token, holders, blocked, deadline, last-ended, stamp and if-metadata for
// the condition, and acquire, session, ttl, metadata, renew, release, force and touch for the
// change. holders defaults to 1 if there is a token.
func (p *options) txnCommand(verb string, word func(int) string) *command.Command {
	switch verb {
	case "conditional":
		c := &command.Conditional{Name: word(0), Metadata: p.take("metadata"), Identity: p.take("identity"), Ttl: p.seconds("ttl")}
		if key := p.take("if-free"); key != "" {
			c.IfFree = &command.Acquire{Name: c.Name, Key: pad(key), Ttl: c.Ttl, Metadata: c.Metadata, Owner: Verified(c.Identity, "")}
		}
		return command.FromConditional(c)
	case "txn":
		x := &command.Txn{Owner: Verified(p.take("identity"), p.take("owner")), Ticket: p.number("ticket"), Watch: strings.Fields(p.take("watch"))}
		for i := 0; word(i) != ""; i++ {
			x.Locks = append(x.Locks, p.txnLock(word(i)))
		}
		if name := p.take("marker"); name != "" {
			x.Markers = []*command.TxnMarker{{
				Id: markerID(name), Deadline: p.seconds("marker.deadline"), Ttl: p.seconds("marker.ttl"), Value: []byte(p.take("marker.value")),
			}}
		}
		return command.FromTxn(x)
	}
	return nil
}

var testMarkers = []string{"m1", "m2", "m3", "m4"}

func markerID(name string) []byte { return fmt.Appendf(nil, "%16s", name) }

func (p *options) txnLock(name string) *command.TxnLock {
	of := name + "."
	l := &command.TxnLock{
		Name: name, Token: p.number(of + "token"), Holders: uint32(p.number(of + "holders")), Blocked: p.take(of+"blocked") != "",
		RenewTtl: p.seconds(of + "renew"), Release: uint32(p.number(of + "release")), ForceReason: p.take(of + "force"),
	}
	if l.Token > 0 {
		l.Holders = max(1, l.Holders)
	}
	if p.opt[of+"deadline"] != "" {
		l.Deadline = new(p.seconds(of + "deadline"))
	}
	if p.opt[of+"last-ended"] != "" {
		l.LastEnded = new(p.number(of + "last-ended"))
	}
	if p.opt[of+"stamp"] != "" {
		l.Stamp = new(p.number(of + "stamp"))
	}
	if metadata := p.take(of + "if-metadata"); metadata != "" {
		l.IfMetadata = &metadata
	}
	l.Touch = p.take(of+"touch") != ""
	if key := p.take(of + "acquire"); key != "" {
		l.Acquire = &command.Acquire{
			Key: pad(key), Session: pad(p.take(of + "session")), Ttl: cmp.Or(p.seconds(of+"ttl"), int64(time.Minute)), Metadata: p.take(of + "metadata"),
		}
	}
	return l
}

// txn draws a transaction whose conditions usually hold.
func (g *generator) txn() *command.Command {
	oneIn := func(n int) bool { return g.c.Intn(n) == 0 }
	x := &command.Txn{Owner: pick(g.c, []string{"", "", "o"})}
	for _, name := range g.locks() {
		if oneIn(2) || g.trees && !oneIn(3) {
			continue
		}
		l := g.m.version(name).Condition(name, oneIn(3), oneIn(3))
		x.Locks = append(x.Locks, l)
		if oneIn(30) {
			l.Token++
		}
		if oneIn(4) {
			l.ForceReason = "why"
		}
		if oneIn(3) {
			l.Release = uint32(g.c.Intn(int(l.Holders) + 1))
		}
		if l.Release < l.Holders && oneIn(3) {
			l.RenewTtl = g.duration(9, 30)
		}
		if oneIn(2) {
			continue
		}
		l.Acquire = &command.Acquire{Key: pick(g.c, testKeys), Ttl: g.duration(9, 30), Metadata: g.text(), RequestId: uint64(g.c.Intn(3))}
		if holders := g.m.holders(name); len(holders) > 0 && l.Release == 0 {
			if l.Acquire.Session = holders[0].session; l.Acquire.Session == "" {
				l.Release, l.RenewTtl = 1, 0
			}
		} else if l.Release == 0 && oneIn(3) {
			l.Acquire.Session = pick(g.c, testSessions)
		}
	}
	if g.m.level >= legacy.VersionTickets {
		g.extendTxn(x)
	}
	for g.m.level >= legacy.VersionMarkers && oneIn(2) {
		id := markerID(pick(g.c, testMarkers))
		k := &command.TxnMarker{Id: id, Deadline: int64(g.m.marker(id).until), Ttl: int64(g.c.Intn(4)) * int64(20*time.Second), Value: []byte(g.text())}
		if x.Markers = append(x.Markers, k); oneIn(10) {
			k.Deadline = 0
		}
	}
	return command.FromTxn(x)
}

// extendTxn adds what a transaction can do from legacy.VersionTickets on.
func (g *generator) extendTxn(x *command.Txn) {
	oneIn := func(n int) bool { return g.c.Intn(n) == 0 }
	if oneIn(4) {
		x.Watch = []string{pick(g.c, g.locks())}
	}
	if oneIn(3) {
		x.Ticket = uint64(1 + g.c.Intn(3))
	}
	for i, l := range x.GetLocks() {
		l.Touch = oneIn(8)
		switch holders := g.m.holders(l.GetName()); {
		case x.Ticket != 0 && oneIn(8):
			l.Token++
		case l.GetAcquire() != nil && l.GetRelease() > 0 && oneIn(3):
			l.Acquire.Session = pick(g.c, testSessions)
		case oneIn(5):
			l = &command.TxnLock{Name: l.GetName(), IfMetadata: new(g.text()), RenewTtl: g.sometimes(g.duration(9, 30))}
			if len(holders) > 0 && !oneIn(4) {
				l.IfMetadata = new(holders[0].metadata)
			}
			if x.Locks[i] = l; l.RenewTtl == 0 {
				l.Release = 1
			}
		}
	}
}

// conditional draws a Conditional that usually names the metadata of a holder.
func (g *generator) conditional() *command.Command {
	c := &command.Conditional{Name: pick(g.c, g.locks()), Metadata: g.text(), Ttl: g.sometimes(g.duration(9, 30))}
	if holders := g.m.holders(c.Name); len(holders) > 0 && g.c.Intn(4) > 0 {
		c.Metadata = pick(g.c, holders).metadata
	}
	if c.Ttl > 0 && g.c.Intn(2) == 0 {
		c.IfFree = &command.Acquire{Name: c.Name, Key: pick(g.c, testKeys), Ttl: c.Ttl, Metadata: c.Metadata}
	}
	return command.FromConditional(c)
}

// renewalWithMetadata draws a Renew that usually replaces the metadata of a claim, and sometimes only
// confirms its grant.
func (g *generator) renewalWithMetadata() *command.Command {
	r := &command.Renew{Key: pick(g.c, testKeys), Ttl: g.sometimes(g.duration(9, 30)), Metadata: strings.Repeat(g.text(), 1+g.c.Intn(12))}
	if len(g.m.claims) > 0 && g.c.Intn(4) > 0 {
		r.Key = pick(g.c, g.m.claims).key
	}
	r.ConfirmOnly = g.c.Intn(4) == 3
	return command.FromRenew(r)
}

// TestRandomTxn mixes transactions with all other commands, compares the table with the model, and
// checks that a rejected transaction changes nothing but its ticket.
func TestRandomTxn(t *testing.T) {
	t.Parallel()
	runs := 60
	if testing.Short() {
		runs = 3
	}
	seen := map[Code]int{}
	for seed := testSeed(t); seed < testSeed(t)+int64(runs); seed++ {
		w := newWorld(rand.New(rand.NewSource(seed)), false)
		w.g.limits = seed%3 == 0
		for w.steps = range 500 {
			if err := w.txnStep(seen); err != nil {
				t.Fatalf("LOCKTABLE_SEED=%d, step %d: %v", seed, w.steps, err)
			}
		}
	}
	for _, code := range []Code{Done, Conflict, Invalid, KeyInUse, ModeMismatch, Held, Released, Renewed, Granted, NotHeld, TooMuchText} {
		if seen[code] == 0 {
			t.Errorf("no transaction had the outcome %d; got %v", code, seen)
		}
	}
}

// txnStep applies a random entry, and then a command of the Redis frontend, which it sometimes sends
// twice.
func (w *world) txnStep(seen map[Code]int) error {
	compare := func(now Time, cmds ...*command.Command) ([]Outcome, error) {
		outs, events := w.t.Apply(now, cmds)
		wantOuts, wantEvents := w.m.Apply(now, cmds)
		if err := cmp.Or(sameOutcomes(outs, wantOuts), sameEvents(events, wantEvents), w.t.CheckInvariants()); err != nil {
			return nil, fmt.Errorf("%v: %w", cmds, err)
		}
		for _, name := range testMarkers {
			got, want := w.t.Marker(MarkerID(markerID(name)), w.t.Now()), w.m.marker(markerID(name))
			if got.Value != want.value || got.Deadline != want.until {
				return nil, fmt.Errorf("%v: marker %s is %+v, the model has %+v", cmds, name, got, want)
			}
		}
		return outs, nil
	}
	if _, err := compare(w.g.now(), w.g.entry()...); err != nil {
		return err
	}
	if w.steps%2 == 0 {
		return w.sometimes()
	}
	cmd := pick(w.g.c, []func() *command.Command{w.g.txn, w.g.txn, w.g.txn, w.g.conditional, w.g.renewalWithMetadata})()
	for range 1 + w.g.c.Intn(4)/3 {
		before := w.t.Hash()
		outs, err := compare(w.t.Now(), cmd)
		if err != nil {
			return err
		}
		if seen[outs[0].Code]++; cmd.GetTxn() != nil && cmd.GetTxn().GetTicket() == 0 && outs[0].Code != Done && w.t.Hash() != before {
			return fmt.Errorf("%v changed the table, although its outcome is %s", cmd, showOutcome(outs[0]))
		}
	}
	return w.sometimes()
}

// TestTxnIdentityAndQuota checks the rules that depend on access tokens, which the model lacks.
func TestTxnIdentityAndQuota(t *testing.T) {
	table := newTable(testSettings())
	token := &command.AccessToken{Name: "web", Sha256: make([]byte, 32), Sha1Twice: make([]byte, 20), Rights: []string{"lock:*"}, MaxLocks: 2}
	if outs, _ := table.Apply(0, []*command.Command{command.FromPutAccessToken(&command.PutAccessToken{AccessToken: token})}); outs[0].Code != Done {
		t.Fatalf("creating the access token: %+v", outs[0])
	}
	for _, step := range []struct {
		command string
		want    Code
	}{
		{"txn a b c identity=web a.acquire=k1 b.acquire=k2 c.acquire=k3", ShareUsed},
		{"txn a b identity=web a.acquire=k1 b.acquire=k2 a.metadata=x", Done},
		{"txn b identity=web b.token=2 b.release=1 b.acquire=k3", Done}, // a replacement needs no spare quota
		{"txn a identity=db a.token=1 a.release=1", Invalid},
		{"txn a identity=db a.token=1 a.renew=5", Invalid},
		{"txn a identity=db a.token=1", Done}, // a condition changes nothing
		{"txn c identity=ci c.acquire=k4 c.session=s", Done},
		{"txn c identity=db c.token=4 c.acquire=k5 c.session=s", Invalid},
		{"txn a identity=db a.if-metadata=x a.renew=5", Conflict},
		{"txn a identity=web a.if-metadata=x a.renew=5", Done},
		{"conditional a metadata=x identity=db", Held},
		{"conditional a metadata=x", Held},
		{"conditional a metadata=x identity=web", Released},
		{"txn b identity=db b.token=3 b.release=1 b.force=stuck", Done},
		{"release k3 b", Broken},
	} {
		cmd, err := parseCommand(strings.Fields(step.command))
		if err != nil {
			t.Fatal(err)
		}
		if outs, _ := table.Apply(0, []*command.Command{cmd}); outs[0].Code != step.want {
			t.Errorf("%s: got %+v, want code %d", step.command, outs[0], step.want)
		}
		if err := table.CheckInvariants(); err != nil {
			t.Fatalf("%s: %v", step.command, err)
		}
	}
}

// A replacement is a new grant, which neither a pause nor a lock delay allows.
func TestLeaseIsNotReplaceableWhileItsLockGrantsNothing(t *testing.T) {
	const held = "limit db 2; acquire a db ttl=60; acquire b db ttl=1 lock-delay=10"
	for name, c := range map[string]struct {
		script string
		want   bool
	}{
		"held":       {held + "; release b db", true},
		"paused":     {held + "; release b db; limit db pause", false},
		"lock delay": {held, false},
	} {
		table := newTable(DefaultSettings())
		apply(t, table, c.script)
		table.Apply(Time(2*time.Second), nil)
		if got := table.Replaceable("db"); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

// A transaction cannot have acquired a set, so the lock key of one does not make it a retry.
func TestTxnWithTheKeyOfASetIsRejected(t *testing.T) {
	if o, _ := apply(t, newTable(testSettings()), "acquire k set=a,b ttl=9; txn a a.acquire=k"); o.Code != KeyInUse {
		t.Errorf("got %s, want KeyInUse", showOutcome(o))
	}
}

func TestTxnListsNoLockIfNoneMatches(t *testing.T) {
	o, _ := apply(t, newTable(testSettings()), "txn a a.if-metadata=m a.release=1")
	if matched := o.MatchedLocks(); o.Code != Done || len(matched) != 0 {
		t.Errorf("got code %d and the locks %q, want Done and none", o.Code, matched)
	}
}

// Another client's WATCH must not make a transaction conflict.
func TestOnlyAConditionOnTheHistoryNoticesALeaseThatCameAndWent(t *testing.T) {
	table := newTable(testSettings())
	apply(t, table, "txn watch=db")
	before := table.Version("db", 0)
	apply(t, table, "acquire k db ttl=9; release k")

	for history, want := range map[bool]bool{false: true, true: false} {
		if got := table.Version("db", 0).Satisfies(before.Condition("db", false, history)); got != want {
			t.Errorf("with history = %v: the condition holds: %v, want %v", history, got, want)
		}
	}
}

// The limit of the search decides outcomes, so nodes of all releases must agree on it.
func TestConditionalSearchesTheFirstThousandHolders(t *testing.T) {
	settings := benchSettings()
	settings.MaxHoldersPerLock = 1001
	table := newTable(settings)
	var holders []*command.Command
	for i := 1; i <= 1001; i++ {
		holders = append(holders, command.FromAcquire(&command.Acquire{
			Name: "db", Key: benchKey(i), Mode: Shared, Ttl: int64(time.Hour), Metadata: fmt.Sprint(i),
		}))
	}
	if outcomes, _ := table.Apply(0, holders); outcomes[1000].Code != Granted {
		t.Fatalf("the last holder got %s", showOutcome(outcomes[1000]))
	}

	if o, _ := apply(t, table, "conditional db metadata=1000 ttl=60"); o.Code != Renewed {
		t.Errorf("holder 1000: got %s, want Renewed", showOutcome(o))
	}
	if o, _ := apply(t, table, "conditional db metadata=1001 ttl=60"); o.Code != Held {
		t.Errorf("holder 1001: got %s, want Held", showOutcome(o))
	}
}

func TestReplaceable(t *testing.T) {
	for script, want := range map[string]bool{
		"acquire k a/b ttl=60": true,
		"acquire k c ttl=60":   false,
		"limit a/b 1":          false,
		"acquire k a/b ttl=60; break a/b stop token=1":             false,
		"acquire k a/b ttl=60; acquire l a/ tree=1 ttl=60 wait=60": false,
	} {
		table := newTable(testSettings())
		apply(t, table, script)
		if got := table.Replaceable("a/b"); got != want {
			t.Errorf("after %q, got %t, want %t", script, got, want)
		}
	}
}
