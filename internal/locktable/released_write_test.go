package locktable

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/test/golden"
)

// This file makes the golden files of the current version, for "make golden". completeLog lists the
// parts of the log in order. A new version adds its cases there, unless the generator draws them.

// writeReleased writes the golden files of the current version.
func writeReleased(t *testing.T) {
	var entries []*command.Entry
	for seed := int64(1); entries == nil; seed++ {
		entries, _ = completeLog(seed)
	}
	var log, hashes bytes.Buffer
	var snapshot []byte
	r := newReplayer()
	for _, e := range entries {
		data, err := command.Encode(e)
		if err != nil {
			t.Fatal(err)
		}
		log.Write(binary.AppendUvarint(nil, uint64(len(data))))
		log.Write(data)
		fmt.Fprintln(&hashes, r.apply(e))
		written, err := snapshotBytes(r.table.Snapshot(), 100)
		if err != nil {
			t.Fatal(err)
		}
		if len(written) > len(snapshot) { // keep the largest
			snapshot = written
		}
	}
	golden.Write(t, command.Version, releasedLog, log.Bytes())
	golden.Write(t, command.Version, releasedHashes, hashes.Bytes())
	golden.Write(t, command.Version, releasedSnapshot, snapshot)
}

// logBuilder collects the entries of a golden log.
type logBuilder struct {
	entries []*command.Entry
	table   *Table
	model   *model // from which the generator chooses plausible commands
	unseen  coverage
}

func (b *logBuilder) add(now Time, cmds ...*command.Command) {
	entry := command.NewEntry(1, int64(now), cmds)
	b.model.Apply(now, cmds)
	outcomes, events := b.table.Apply(now, cmds)
	b.unseen.note(entry, outcomes, events)
	b.entries = append(b.entries, entry)
}

// completeLog returns a log with full coverage, or what it lacks if this seed needs too many entries.
func completeLog(seed int64) (entries []*command.Entry, missing []string) {
	b := &logBuilder{table: New(DefaultSettings()), model: newModel(DefaultSettings()), unseen: newCoverage(command.Version)}
	b.model.level = command.FirstVersion
	b.add(0, command.FromRaise(&command.Raise{Version: command.Version}))

	b.addCasesOfVersions()

	// From here on, the limits are low enough for random commands to reach them.
	b.add(0, command.FromConfigure(&command.Configure{Settings: smallSettings()}))
	for _, e := range ties() {
		b.add(e.now, e.cmds...)
	}
	b.add(1, append(accessCommands(), quotaCommands()...)...)
	b.add(1, level13AccessCommands()...)

	b.addScript(level12Cases())
	b.addScript(level13Script)
	b.addScript(level14Script())
	b.add(0, command.FromCalendar(&command.Calendar{At: 1, Force: true}), command.FromConfigure(&command.Configure{Settings: smallSettings()}))

	b.addRandomEntries(seed)
	b.addScript(level12Cap)
	if missing := b.unseen.missing(); len(missing) > 0 {
		return nil, missing
	}
	return b.entries, nil
}

// addCasesOfVersions adds the cases that the generator draws rarely or never.
func (b *logBuilder) addCasesOfVersions() {
	for line := range strings.Lines(level11Script + level5Script) {
		b.add(0, parseEntry(b.table, line)...)
	}
	b.add(0, level6Commands()...)
	b.add(0, level7TaskCommands()...)
	b.add(0, level8TaskCommands()...)
	for _, c := range level9TaskCommands(b.table.Stats().LastToken) {
		b.add(0, c) // one per entry, because only the state shows their effects
	}
	b.add(0, level10TaskCommands(b.table.usedTextBytes())...)
	b.addScript(rareOutcomes)
}

// addRandomEntries extends the log until it covers everything, or has mostReleased entries.
func (b *logBuilder) addRandomEntries(seed int64) {
	g := &generator{c: rand.New(rand.NewSource(seed)), m: b.model, tasks: 30, limits: true, schedules: true}
	for n := len(b.entries); n < leastWritten || len(b.unseen) > 0 && n < mostReleased; n++ {
		g.trees = n/500%3 == 2
		cmds := g.entry()
		if n%16 == 0 {
			cmds = []*command.Command{g.txn(), g.conditional(), g.renewalWithMetadata()}
		}
		b.add(g.now(), writable(cmds)...)
	}
}

// writable drops the commands that a node would never propose, and lowers the text limit so that it
// is reached.
func writable(cmds []*command.Command) []*command.Command {
	var out []*command.Command
	for _, c := range cmds {
		if s := c.GetConfigure().GetSettings(); s.GetMaxSpent() == 2 {
			s.MaxTextBytes = 16
		}
		if command.Check(c) == nil {
			out = append(out, c)
		}
	}
	return out
}

// ties returns entries with equal deadlines, such as a timeout and a grace period, which the
// generator rarely produces.
func ties() []logEntry {
	grace := Time(smallSettings().GetWaiterGrace())
	acquire := func(lock, key string, ttl, wait Time) *command.Command {
		return command.FromAcquire(&command.Acquire{Name: lock, Key: pad(key), Ttl: int64(ttl), Wait: int64(wait), LockDelay: int64(ttl % 2)})
	}
	return []logEntry{
		{1, []*command.Command{acquire("a", "k0", 2*grace, 0), acquire("a", "k1", grace, grace)}},
		{1 + grace, nil},
		{1 + grace, []*command.Command{acquire("b", "k2", grace, 0), acquire("b", "k3", grace, grace), acquire("c", "k4", grace, 0)}},
		{1 + 2*grace, nil},
		{1 + 3*grace, nil},
	}
}

// rareOutcomes has the outcomes and events that random commands need longest to produce. It leaves no
// claims behind.
const rareOutcomes = `configure max-sessions=1; session open x1 ttl=1; session open x2 ttl=1; session end x1
acquire x3 rare ttl=1; acquire x4 rare session=x3; release x3
task claim x5 rare ttl=1; task renew x5 rare progress=half; task finish x5 rare
configure max-text=1; acquire x6 rare ttl=1`

// level5Script has cases of level 5 that random commands rarely produce. It leaves no claims
// behind. Each line is an entry.
const level5Script = `task claim r1 rev ttl=1 revision=2; task claim r2 rev ttl=1 revision=1
task claim r2 rev ttl=1 wait=1 revision=3; task claim r3 rev ttl=1 wait=1 revision=4; task finish r1 rev; task finish r3 rev
txn x x.acquire=t1 x.metadata=m; txn x x.token=99 x.release=1; conditional x metadata=m
limit p 4; limit q 4; acquire p1 set=p:4of4,q:4of4 ttl=1; acquire p2 set=p:3of4,q:3of4 needed=1 ttl=1 wait=1
limit p 2; limit q pause; release p1; limit q keep keep; limit q 2; limit p; limit q
acquire f1 d/f ttl=1; acquire d1 set=d/:tree,e ttl=1 wait=1; acquire f2 d/g ttl=1 wait=1; acquire f3 d/h ttl=1 head-start=1
release f1; release f3; release d1; release f2
acquire u1 u ttl=1 slots=9 per=5 take=3; release u1 usage=u:7; reset u* delay
task claim v1 v ttl=1 attempts=1 keep=1; task fail v1 v
task settle v done token=$LAST; task forget v
acquire b1 b ttl=1; break b token=99 owner=ada; release b1
configure max-waiters=1 max-holders=1 max-keys=1 max-replies=1; session open s9 ttl=1
acquire h1 h shared session=s9 request=2; acquire h2 h shared ttl=1; acquire h3 i session=s9 request=3; release h1 session=s9 request=1
acquire h4 h ttl=1 wait=1 owner=bob; acquire h5 h ttl=1 wait=1; hand-over h1 h to=bob; release h4; session end s9`

// level6Commands returns the cases of level 6 that the generator lacks. They leave no claims behind.
func level6Commands() []*command.Command {
	quotas := putAccess("api", "lock:*")
	a := quotas.GetPutAccessToken().GetAccessToken()
	a.MaxRateLimits, a.MaxHeadStart = 1, new(int64(1e9))
	rate := func(name string) *command.Command {
		return command.FromAcquire(&command.Acquire{Name: name, Key: pad(name), Ttl: 1, Slots: 2, Per: 1e9, Owner: Verified("api", "")})
	}
	return []*command.Command{
		quotas, rate("rate1"), rate("rate2"), // the second exceeds the quota
		command.FromAcquire(&command.Acquire{Name: "leader", Key: pad("leader"), Ttl: 1, Candidate: true}),
	}
}

// level7TaskCommands returns the task commands of level 7, which the generator lacks. They leave no
// tasks behind, and the model grants as many claims as the table.
func level7TaskCommands() []*command.Command {
	claim := func(key, cannotStart string) *command.Command {
		return command.FromClaimTask(&command.ClaimTask{
			Name: "job", Key: pad(key), Ttl: 1e9, Keep: -1, AtMostOnce: true, SlotStart: 3e9, SlotEnd: 6e9, CannotStart: cannotStart,
			Schedule: &command.TaskSchedule{Every: 3e9, StartWithin: 1e9},
		})
	}
	return []*command.Command{
		command.FromCalendar(&command.Calendar{At: 3e9}),
		claim("j1", "the lock is held"),
		command.FromCalendar(&command.Calendar{At: 5e9}),
		claim("j2", ""),
		command.FromSettleTask(&command.SettleTask{Name: "job", Verdict: command.TaskVerdict_VERDICT_RETRY, Owner: "ada", SlotStart: 3e9, SlotEnd: 6e9}),
		claim("j1", ""),
		command.FromFinishTask(&command.FinishTask{Name: "job", Key: pad("j1"), Failed: true, Unknown: true, Text: "exit code 3"}),
		command.FromCalendar(&command.Calendar{At: 1, Force: true}),
		command.FromForgetTask(&command.ForgetTask{Name: "job"}),
	}
}

// level8TaskCommands returns the task commands of level 8 for the golden log. They leave no tasks
// behind, and the model grants as many claims as the table.
func level8TaskCommands() []*command.Command {
	claim := func(key string, every int64) *command.Command {
		return command.FromClaimTask(&command.ClaimTask{
			Name: "job", Key: pad(key), Ttl: 1e9, Keep: -1, SlotStart: 6e9, SlotEnd: 6e9 + every, Schedule: &command.TaskSchedule{Every: every},
		})
	}
	control := func(action command.TaskControl) *command.Command {
		return command.FromControlTask(&command.ControlTask{Name: "job", Action: action, Owner: "ada", Duration: 1e9, Reason: "why"})
	}
	return []*command.Command{
		command.FromCalendar(&command.Calendar{At: 6e9}),
		claim("m1", 3e9),
		claim("m2", 2e9),
		command.FromFinishTask(&command.FinishTask{Name: "job", Key: pad("m1"), Failed: true, Text: "exit code 3", Output: "disk full"}),
		control(command.TaskControl_CONTROL_PAUSE),
		control(command.TaskControl_CONTROL_TRIGGER),
		claim("m3", 3e9),
		command.FromFinishTask(&command.FinishTask{Name: "job", Key: pad("m3")}),
		control(command.TaskControl_CONTROL_RESUME),
		command.FromSettleTask(&command.SettleTask{Name: "job", Verdict: command.TaskVerdict_VERDICT_DONE, Owner: "ada", SlotStart: 3e9, SlotEnd: 6e9, Earlier: true}),
		command.FromCalendar(&command.Calendar{At: 1, Force: true}),
		command.FromForgetTask(&command.ForgetTask{Name: "job"}),
	}
}

// level9TaskCommands returns the cases of level 9 for the golden log. They leave no tasks behind.
func level9TaskCommands(lastToken uint64) []*command.Command {
	const hour = 3600e9
	claim := func(key string, start, every int64) *command.Command {
		return command.FromClaimTask(&command.ClaimTask{
			Name: "job", Key: pad(key), Ttl: 1e9, Keep: -1, MaxAttempts: 1, SlotStart: start, SlotEnd: start + every,
			Schedule: &command.TaskSchedule{Every: every},
		})
	}
	trigger := command.FromControlTask(&command.ControlTask{Name: "job", Action: command.TaskControl_CONTROL_TRIGGER, Owner: "ada"})
	reserved, tooSoon, atMostOnce := claim("n6", 0, 24*hour), claim("n8", 0, 24*hour), claim("n9", 9*hour, hour)
	reserved.GetClaimTask().Reserve = true
	tooSoon.GetClaimTask().AtLeast = hour
	atMostOnce.GetClaimTask().AtMostOnce = true
	return []*command.Command{
		command.FromCalendar(&command.Calendar{At: hour}),
		claim("n1", hour, hour),
		command.FromFinishTask(&command.FinishTask{Name: "job", Key: pad("n1")}),
		trigger,
		command.FromCalendar(&command.Calendar{At: 7 * hour}),
		claim("n2", 6*hour, 3*hour), // a late first call, whose attempt the manual run shares
		command.FromFinishTask(&command.FinishTask{Name: "job", Key: pad("n2"), Failed: true, Text: "exit code 3"}),
		trigger,
		claim("n3", 6*hour, 3*hour),
		command.FromFinishTask(&command.FinishTask{Name: "job", Key: pad("n3")}),
		claim("n4", 6*hour, 3*hour),
		claim("n5", 4*hour, 4*hour),
		command.FromForgetTask(&command.ForgetTask{Name: "job"}),

		reserved,
		command.FromFinishTask(&command.FinishTask{Name: "job", Key: pad("n6"), Failed: true, Text: "the lock is held"}),
		command.FromCalendar(&command.Calendar{At: 8 * hour}),
		claim("n7", 8*hour, hour),
		command.FromFinishTask(&command.FinishTask{Name: "job", Key: pad("n7")}),
		tooSoon,

		trigger,
		command.FromCalendar(&command.Calendar{At: 9 * hour}),
		atMostOnce,
		command.FromFinishTask(&command.FinishTask{Name: "job", Key: pad("n9"), Failed: true, Unknown: true, Text: "exit code 3"}),
		// The verdict passes on to the manual run.
		command.FromSettleTask(&command.SettleTask{Name: "job", Verdict: command.TaskVerdict_VERDICT_DONE, Owner: "ada", Token: lastToken + 6}),
		command.FromCalendar(&command.Calendar{At: 1, Force: true}),
		command.FromForgetTask(&command.ForgetTask{Name: "job"}),
	}
}

// level10TaskCommands returns the cases of level 10 for the golden log. They leave no tasks behind.
func level10TaskCommands(usedText uint64) []*command.Command {
	settings := DefaultSettings()
	settings.MaxTextBytes = usedText + uint64(len("job")+KeyLen) // the claim fills the limit
	reserve := int(settings.GetMaxTextBytes() / 8)
	finish := func(size int) *command.Command {
		return command.FromFinishTask(&command.FinishTask{Name: "job", Key: pad("o1"), Text: strings.Repeat("r", size)})
	}
	return []*command.Command{
		command.FromConfigure(&command.Configure{Settings: settings}),
		command.FromClaimTask(&command.ClaimTask{Name: "job", Key: pad("o1"), Ttl: 1e9}),
		finish(reserve + 1),
		finish(reserve),
		finish(reserve), // a retry, after a Keep of 0 has deleted the record
	}
}

// level11Script has the cases of level 11 for the golden log. It leaves no claims behind.
const level11Script = shrunkPool + `release g2
acquire g4 j ttl=1 slots=4
break j only-token=$LAST
release g1; release g3; limit g
` + lateWaiter + `release w2; task forget late
task claim w3 back ttl=1 revision=1 keep=-1; task finish w3 back
task claim w4 back ttl=1 every=3 from=3 to=6 retry=1; task fail w4 back; task claim w5 back ttl=1 revision=1 wait=-1
calendar force at=1ns
release w5; task forget back
`
