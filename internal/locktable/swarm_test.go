package locktable

import (
	"fmt"
	"maps"
	"math/rand"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/optimistic"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// swarm generates logs for swarm testing: each log uses a random subset of the commands and options,
// so that rare combinations are frequent in some logs. Unlike the model's generator, it draws every
// command at every level, and reads the table itself to aim at its leases and deadlines.
type swarm struct {
	rng   *rand.Rand
	table *Table

	// The choices that hold for the whole log.
	tick         int64 // the unit of all durations
	locks, tasks []string
	kinds        []drawCommand  // frequent ones are listed several times
	odds         map[string]int // see uses

	setup []*command.Command // the commands of the first entries
	sent  []*command.Command
	keys  int // the number of lock keys so far
}

type drawCommand func() *command.Command

func newSwarm(rng *rand.Rand, table *Table) *swarm {
	s := &swarm{
		rng: rng, table: table, odds: map[string]int{}, tasks: testTasks[:1+rng.Intn(2)],
		tick:  int64(pick(rng, []time.Duration{time.Millisecond, time.Second, 20 * time.Second, 20 * time.Second, 5 * time.Minute, day})),
		locks: pick(rng, [][]string{{"a"}, {"a", "b"}, {"a", "b", "c"}, {"a/", "a/b", "c"}, {"a/", "a/b/", "a/b/c", "a/d", "a/e", "f"}}),
	}
	level := uint32(command.Version)
	if s.oneIn(3) {
		level = s.upTo(command.Version)
	}
	s.setup = []*command.Command{
		command.FromRaise(&command.Raise{Version: level}), s.configure(), command.FromCalendar(&command.Calendar{At: 3600 * s.tick}),
	}
	s.include(0, s.release, s.configure, s.accessToken, s.retry, s.openSession, s.sessionCommand, s.keyCommand)
	subject := pick(rng, []string{"locks", "locks", "tasks", "tasks", "both"})
	if subject != "tasks" {
		s.include(8, s.acquire)
		s.include(1, s.release)
		s.include(0, s.limit, s.limit, s.txn, s.conditional, s.operator)
	}
	if subject != "locks" {
		s.include(pick(rng, []int{3, 8}), s.claimTask)
		s.include(pick(rng, []int{0, 2}), s.finishTask) // without it, waiters grow old
		s.include(0, s.renewTask, s.settleTask, s.forgetTask, s.controlTask, s.calendar)
	}
	return s
}

// focusOnSessions makes a log in which most claims belong to sessions, many of them wait for pools of
// semaphores whose limits change, and claimants report progress. The independent choices of newSwarm
// rarely combine all that.
func (s *swarm) focusOnSessions() {
	s.setup[0] = command.FromRaise(&command.Raise{Version: command.Version})
	s.setup = append(s.setup, s.openSession(), s.openSession())
	s.locks = []string{"a", "b", "c"}
	maps.Copy(s.odds, map[string]int{
		"sessions": 6, "pools": 5, "progress": 6,

		// Two of the locks are semaphores, and a task can be claimed again soon after it has ended.
		"semaphores": 0, "semaphore a": 8, "semaphore b": 8, "rate limit a": 0, "rate limit b": 0,
		"no period": 8, "never a period": 8, "expiring records": 8,

		// Few commands are rejected, and sessions live long.
		"low limits": 0, "odd values": 0, "fast clock": 0, "thresholds": 0,
	})

	s.kinds = nil
	s.include(8, s.acquire)
	s.include(3, s.limit, s.release, s.renewTask)
	s.include(1, s.openSession, s.sessionCommand, s.keyCommand, s.retry, s.claimTask, s.finishTask)
}

// include gives each kind of command a random weight of at least least.
func (s *swarm) include(least int, kinds ...drawCommand) {
	for _, kind := range kinds {
		s.kinds = append(s.kinds, slices.Repeat([]drawCommand{kind}, least+pick(s.rng, []int{0, 0, 1, 3}))...)
	}
}

// uses reports whether to use an option this time. A log uses it never, sometimes or always.
func (s *swarm) uses(option string) bool {
	if _, known := s.odds[option]; !known {
		s.odds[option] = pick(s.rng, []int{0, 0, 0, 1, 2, 4, 6, 8})
	}
	return s.rng.Intn(8) < s.odds[option]
}

// maybe returns value if the option is used this time, and otherwise zero.
func maybe[T any](s *swarm, option string, value T) (zero T) {
	if s.uses(option) {
		return value
	}
	return zero
}

// entry draws the next entry. The previous one must have been applied.
func (s *swarm) entry() (e logEntry) {
	if len(s.setup) > 0 {
		e.cmds, s.setup = s.setup[:1], s.setup[1:]
	} else {
		e = logEntry{s.nextTime(), s.commands()}
	}
	for _, c := range e.cmds {
		if s.table.Level() < command.Version {
			clearNewerFields(operation(c), s.table.Level())
		}
	}
	s.sent = append(s.sent, e.cmds...)
	return e
}

func (s *swarm) commands() (cmds []*command.Command) {
	count := pick(s.rng, []int{0, 1, 1, 1, 1, 1, 1, 2})
	if s.oneIn(40) && s.uses("bursts") {
		count = 60
	}
	for range count {
		c := pick(s.rng, s.kinds)()
		if s.oneIn(6) && s.uses("odd values") && c.GetRaise() == nil {
			s.distort(operation(c))
		}
		cmds = append(cmds, c)
	}
	if s.oneIn(100) {
		cmds = append(cmds, command.FromRaise(&command.Raise{Version: min(command.Version, s.table.Level()+s.upTo(3))}))
	}
	return cmds
}

// fixedDurations are the thresholds of Apply that no command sets. MinTTL is also the tolerance of
// the wall clock, and five seconds are what a reserved claim may take to start.
var fixedDurations = []time.Duration{
	MinTTL, minUndeliveredInHistory, optimistic.TicketTTL, 5 * time.Second, MaxFirstTTL, MaxMarkerTTL, task.FirstRunDeadline,
	defaultHistoryRetention,
}

// nextTime draws the time of an entry. Some are within a nanosecond of a threshold or a deadline.
func (s *swarm) nextTime() Time {
	now, jitter := s.table.Now(), Time(s.rng.Intn(3)-1)
	switch {
	case s.oneIn(30) && s.uses("thresholds"):
		return now.Add(pick(s.rng, fixedDurations)) + jitter
	case s.oneIn(10) && s.uses("deadlines"):
		deadline, _ := s.table.NextCheck()
		return max(now, min(deadline, now+Time(20*s.tick))+jitter)
	case s.oneIn(16), s.oneIn(3) && s.uses("fast clock"):
		return now + Time(s.ticks(1+s.rng.Intn(6))/2)
	}
	return max(0, now+jitter)
}

// operation returns the message inside c.
func operation(c *command.Command) protoreflect.Message {
	m := c.ProtoReflect()
	return m.Get(m.WhichOneof(m.Descriptor().Oneofs().ByName("op"))).Message()
}

// clearNewerFields clears the fields of m, and of the messages in it, that a level does not have.
func clearNewerFields(m protoreflect.Message, level uint32) {
	for f, value := range m.Range {
		if proto.GetExtension(f.Options(), command.E_AddedIn).(uint32) > level {
			m.Clear(f)
		} else if f.Message() != nil && !f.IsList() {
			clearNewerFields(value.Message(), level)
		}
	}
}

// distort gives one field somewhere in m an unusual value, which is often invalid.
func (s *swarm) distort(m protoreflect.Message) {
	fields := m.Descriptor().Fields()
	switch f := fields.Get(s.rng.Intn(fields.Len())); {
	case s.oneIn(8):
		m.Clear(f)
	case f.IsList() && f.Message() == nil:
		mutateTexts(s.rng, f, m.Mutable(f).List())
	case f.IsList():
		list := m.Mutable(f).List()
		if list.Len() == 0 {
			list.AppendMutable()
		}
		s.distort(list.Get(s.rng.Intn(list.Len())).Message())
	case f.Message() != nil:
		s.distort(m.Mutable(f).Message())
	case f.Kind() == protoreflect.BoolKind:
		m.Set(f, protoreflect.ValueOfBool(!m.Get(f).Bool()))
	case f.Kind() == protoreflect.StringKind:
		odd := []string{s.lock(), s.key(), s.session(), "a\x00", " ", strings.Repeat("é/", 80), strings.Repeat("x", 20_000)}
		m.Set(f, protoreflect.ValueOfString(pick(s.rng, odd)))
	default:
		m.Set(f, otherValue(s.rng, f, m.Get(f)))
	}
}

func (s *swarm) oneIn(n int) bool     { return s.rng.Intn(n) == 0 }
func (s *swarm) upTo(most int) uint32 { return uint32(1 + s.rng.Intn(most)) }
func (s *swarm) ticks(most int) int64 { return int64(s.upTo(most)) * s.tick }
func (s *swarm) wait() int64          { return pick(s.rng, []int64{0, -1, s.ticks(8)}) }
func (s *swarm) requestID() uint64    { return pick(s.rng, []uint64{1, 1, 1, 1, 0, 2}) }
func (s *swarm) lock() string         { return pick(s.rng, s.locks) }
func (s *swarm) text() string         { return pick(s.rng, []string{"", "ann", "bob"}) }
func (s *swarm) identity() string     { return pick(s.rng, []string{"web", "db"}) }
func (s *swarm) metadata() string     { return maybe(s, "metadata", s.text()) }
func (s *swarm) owner() string        { return Verified(maybe(s, "identity", s.identity()), s.text()) }

func (s *swarm) newKey() string {
	s.keys++
	return pad(fmt.Sprint("k", s.keys))
}

// key returns the lock key of a lease or waiter, or a recent one.
func (s *swarm) key() string {
	keys := []string{pad(fmt.Sprint("k", max(0, s.keys-s.rng.Intn(8))))}
	add := func(l *grant.Lock) {
		for _, c := range []*grant.Claim{l.Holders().First(), l.Holders().Last(), l.Waiters().First(), l.Waiters().Last()} {
			if c != nil {
				keys = append(keys, c.Key().Reveal())
			}
		}
	}
	s.table.grants.Locks("", func(_ string, l *grant.Lock) bool {
		add(l)
		return true
	})
	for _, x := range s.table.tasks.All() {
		add(x.Lock())
	}
	return pick(s.rng, keys)
}

// session returns the ID of a shared session, or "" if there is none.
func (s *swarm) session() string {
	var ids []string
	s.table.grants.Sessions("", func(x *grant.Session) bool {
		ids = append(ids, x.ID())
		return true
	})
	if len(ids) == 0 {
		return ""
	}
	return pick(s.rng, ids)
}

// lease returns what a new claim needs: a session and perhaps a sequence number, or else a TTL.
func (s *swarm) lease() (session string, request uint64, ttl int64) {
	if session = maybe(s, "sessions", s.session()); session == "" {
		return "", 0, s.ticks(8) + maybe(s, "long leases", s.ticks(20))
	}
	if s.oneIn(30) {
		session = s.key() // a private session, or none
	}
	return session, s.sequenceNumber(), 0
}

// caller returns the session of a lock key and perhaps a sequence number, if it has a session.
func (s *swarm) caller(key string) (session string, request uint64) {
	if c := s.table.claimOf("", key); c != nil && c.Session() != nil {
		return c.Session().ID(), s.sequenceNumber()
	}
	return "", 0
}

func (s *swarm) sequenceNumber() uint64 {
	number := uint64(len(s.sent))
	if s.oneIn(16) {
		number = 1 // a busy session has forgotten it
	}
	return maybe(s, "sequence numbers", number)
}

// retry repeats a recent command, perhaps as a new request that waits differently.
func (s *swarm) retry() *command.Command {
	c := proto.CloneOf(pick(s.rng, s.sent[max(0, len(s.sent)-int(s.upTo(20))):]))
	if a := c.GetAcquire(); a != nil && s.oneIn(2) {
		a.RequestId, a.Wait = s.requestID(), s.wait()
	}
	if a := c.GetClaimTask(); a != nil && s.oneIn(2) {
		a.RequestId, a.Wait = s.requestID(), s.wait()
	}
	return c
}

func (s *swarm) configure() *command.Command {
	x := DefaultSettings()
	x.WaiterGrace, x.MaxLockDelay, x.SpentRetention = 10*s.tick, 10*s.tick, s.ticks(30)
	x.HistoryRetention = maybe(s, "history retention", s.ticks(9))
	if s.oneIn(16) && s.uses("default limits") {
		return command.FromConfigure(&command.Configure{Settings: x})
	}
	// A small table is faster to compare.
	x.MaxSpent, x.MaxSessions, x.MaxClaims, x.MaxRepliesPerSession = 4, 4, 14, 3
	x.MaxHistoryPerLock, x.MaxHistory = 2, maybe(s, "short history", s.upTo(4))
	if s.uses("low limits") {
		limit := pick(s.rng, []*uint32{
			&x.MaxLocks, &x.MaxWaitersPerLock, &x.MaxHoldersPerLock, &x.MaxKeysPerSession, &x.MaxSet, &x.MaxTasks, &x.MaxResult,
		})
		*limit = s.upTo(3)
		if s.uses("little text") {
			x.MaxTextBytes = uint64(s.upTo(400))
		}
	}
	return command.FromConfigure(&command.Configure{Settings: x})
}

func (s *swarm) accessToken() *command.Command {
	seen := maybe(s, "conditional access changes", s.table.access.Changes+uint64(s.rng.Intn(2)))
	if s.oneIn(4) {
		return command.FromRemoveAccessToken(&command.RemoveAccessToken{Name: s.identity(), Seen: seen})
	}
	a := pick(s.rng, []*command.AccessToken{
		{Certificate: "host", MaxHeadStart: new(s.ticks(3)), MaxRequests: 1},
		{Sha256: make([]byte, 32), Sha1Twice: make([]byte, 20), By: "ada", Created: 1, Expires: 2},
		{Issuer: "issuer", Audience: "locks", Claims: []*command.Claimed{{Name: "sub", Values: []string{"ci"}}}},
	})
	if a.GetSha256() != nil && s.oneIn(2) {
		a.OldSecrets = []*command.OldSecret{{Sha256: make([]byte, 32), Sha1Twice: make([]byte, 20), Expires: 3}}
	}
	a.Name, a.Rights = s.identity(), []string{"lock:*"}
	a.MaxLocks, a.MaxWaiting, a.MaxSessions, a.MaxTasks, a.MaxRateLimits = s.upTo(5)-1, s.upTo(4)-1, s.upTo(2)-1, s.upTo(2)-1, s.upTo(2)-1
	return command.FromPutAccessToken(&command.PutAccessToken{AccessToken: a, Seen: seen})
}

func (s *swarm) openSession() *command.Command {
	return command.FromOpenSession(&command.OpenSession{Id: s.newKey(), Ttl: s.ticks(20), Owner: s.owner(), Metadata: s.metadata()})
}

func (s *swarm) sessionCommand() *command.Command {
	id := pick(s.rng, []string{s.session(), s.session(), s.key()})
	return pick(s.rng, []*command.Command{
		command.FromRenewSession(&command.RenewSession{Id: id, Ttl: s.ticks(9) - s.tick, Request: s.sequenceNumber()}),
		command.FromEndSession(&command.EndSession{Id: id}),
		command.FromEndSessions(&command.EndSessions{AccessToken: s.identity(), After: maybe(s, "pages", id), Now: s.rng.Intn(2) == 0}),
	})
}

// keyCommand draws a command that applies to claims on both locks and tasks.
func (s *swarm) keyCommand() *command.Command {
	key := s.key()
	session, request := s.caller(key)
	return pick(s.rng, []*command.Command{
		command.FromDeliver(&command.Deliver{Key: key}),
		command.FromPoll(&command.Poll{Keys: []string{key, s.key()}}),
		command.FromRevoke(&command.Revoke{Key: key, RequestId: s.requestID()}),
		command.FromAbandon(&command.Abandon{Key: key, RequestId: s.requestID()}),
		command.FromRenew(&command.Renew{Key: key, Ttl: s.ticks(8), RequestId: s.requestID(), Metadata: s.metadata()}),
		command.FromRenew(&command.Renew{Key: key, Name: s.lock(), Session: session, Request: request, ConfirmOnly: s.oneIn(2)}),
	})
}

// A new command, field, outcome or event fails this test until the swarm produces it. Invalid
// commands do not count.
func TestSwarmDrawsEverything(t *testing.T) {
	t.Parallel()
	unseen := newCoverage(command.Version)
	for version := range uint32(command.Version + 1) {
		unseen.addFields((&command.Command{}).ProtoReflect().Descriptor(), version)
	}
	for seed := int64(1); seed <= 500 && len(unseen) > 0; seed++ {
		table := New(DefaultSettings())
		s := newSwarm(rand.New(rand.NewSource(seed)), table)
		s.odds["odd values"] = 0
		for range replicaLogLength {
			e := proposable(table, s.entry())
			outcomes, events := table.Apply(e.now, e.cmds)
			valid := &command.Entry{}
			for i, c := range e.cmds {
				if outcomes[i].Code != Invalid {
					valid.Commands = append(valid.Commands, c)
				}
			}
			unseen.note(valid, outcomes, events)
		}
	}
	for _, what := range unseen.missing() {
		t.Errorf("no log has %s", what)
	}
}
