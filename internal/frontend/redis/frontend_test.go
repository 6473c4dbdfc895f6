package redis

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/auth"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// fixture is a server with one client of this door.
type fixture struct {
	t      *testing.T
	node   *node.Node
	svc    *service.Service
	conn   *service.Conn
	client net.Conn
	in     *bufio.Reader

	before func(lock string) // is called before the server acquires a lock
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	n, err := node.Open(t.Context(), node.Config{})
	if err != nil {
		t.Fatal(err)
	}
	h := &fixture{t: t, node: n}
	h.svc = service.New(meddler{n, h}, func() {})
	ours, theirs := net.Pipe()
	h.conn, h.client, h.in = service.NewConn(ours), theirs, bufio.NewReader(theirs)
	t.Cleanup(func() { _ = errors.Join(theirs.Close(), ours.Close(), n.Close()) })
	return h
}

// meddler is the node, with something that happens in between.
type meddler struct {
	*node.Node
	fixture *fixture
}

func (m meddler) Acquire(ctx context.Context, a node.Queued, p node.Policy) (locktable.Outcome, error) {
	if l, ok := a.(*command.Acquire); ok && m.fixture.before != nil {
		m.fixture.before(l.GetName())
	}
	return m.Node.Acquire(ctx, a, p)
}

func (h *fixture) open() { go New().Serve(h.svc, h.conn) }

// do sends a command and returns the answer.
func (h *fixture) do(args ...string) string {
	h.t.Helper()
	b := fmt.Appendf(nil, "*%d\r\n", len(args))
	for _, w := range args {
		b = fmt.Appendf(b, "$%d\r\n%s\r\n", len(w), w)
	}
	if _, err := h.client.Write(b); err != nil {
		h.t.Fatal(err)
	}
	return h.reply()
}

func (h *fixture) reply() string {
	h.t.Helper()
	line, err := h.in.ReadString('\n')
	if err != nil {
		h.t.Fatal(err)
	}
	line = strings.TrimSuffix(line, "\r\n")
	n, _ := strconv.Atoi(line[1:])
	switch {
	case line[0] == '$' && n >= 0:
		text := make([]byte, n+2)
		if _, err := io.ReadFull(h.in, text); err != nil {
			h.t.Fatal(err)
		}
		return string(text[:n])
	case line[0] == '*':
		parts := make([]string, max(0, n))
		for i := range parts {
			parts[i] = h.reply()
		}
		return "[" + strings.Join(parts, " ") + "]"
	}
	return line
}

func (h *fixture) expect(want string, args ...string) {
	h.t.Helper()
	if got := h.do(args...); !strings.HasPrefix(got, want) {
		h.t.Errorf("%.60q: got %.200s, want %s", args, got, want)
	}
}

// TestResetKeepsTheCertificate: a client that has one needs no password, and so cannot send one after RESET.
func TestResetKeepsTheCertificate(t *testing.T) {
	h := newFixture(t)
	h.svc.SetAPIKey("secret")
	who, err := h.svc.Identify("secret")
	if err != nil {
		t.Fatal(err)
	}
	h.conn.SetCaller(who) // as the port does for a certificate
	h.open()
	for range 2 {
		h.expect("+PONG", "PING")
		h.expect("+OK", "AUTH", "secret")
		h.expect("+RESET", "RESET")
	}
	h.expect("+PONG", "PING")
}

// TestStatusIsOneLine: a script can answer with a text that somebody else has chosen.
func TestStatusIsOneLine(t *testing.T) {
	h := newFixture(t)
	h.open()
	h.expect("+a  +b", "EVAL", "return redis.status_reply(ARGV[1])", "0", "a\r\n+b")
}

// TestNotesAreShort: these keys are in memory beside the locks, whose texts have a limit.
func TestNotesAreShort(t *testing.T) {
	h := newFixture(t)
	h.open()
	h.expect("+OK", "SET", latchPrefix+"{a}:1", "1", "PX", "1000")
	h.expect("-ERR", "SET", latchPrefix+"{a}:2", strings.Repeat("x", 100_000), "PX", "1000")
	h.expect("-ERR", "SET", latchPrefix+strings.Repeat("x", 100_000), "1", "PX", "1000")
}

// TestLongTransaction: what a transaction takes grows with its length, and not with the square of it.
func TestLongTransaction(t *testing.T) {
	h := newFixture(t)
	h.open()
	h.expect("+OK", "MULTI")
	const n = 1000
	for i := range n {
		h.expect("+QUEUED", "GET", "k"+strconv.Itoa(i))
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	h.expect("[", "EXEC")
	runtime.ReadMemStats(&after)
	if mb := (after.TotalAlloc - before.TotalAlloc) >> 20; mb > 30 {
		t.Errorf("%d commands took %d MB", n, mb)
	}
}

// dumb is an audit that cannot write.
type dumb struct{}

func (dumb) Ready() error                                           { return errors.New("the disk is full") }
func (dumb) Write(service.Client, *service.AuditEvent, error) error { return nil }

// TestRefusedTransactionLeavesNothing: if the last step is refused, the client is told that nothing was changed.
func TestRefusedTransactionLeavesNothing(t *testing.T) {
	h := newFixture(t)
	h.svc.SetAudit(dumb{})
	h.hold("theirs", locktable.Verified("web", "bob"))
	h.open()
	h.expect("+OK", "MULTI")
	h.expect("+QUEUED", "SET", "mine", "1", "NX", "PX", "60000")
	h.expect("+QUEUED", "DEL", "theirs")
	h.expect("-LOADING", "EXEC")
	h.expect(":1", "EXISTS", "mine", "theirs")
	// What the client had before stays its own.
	h.hold("old", "")
	h.expect("+OK", "MULTI")
	h.expect("+QUEUED", "SET", "old", "1", "XX", "PX", "60000")
	h.expect("+QUEUED", "DEL", "theirs")
	h.expect("-LOADING", "EXEC")
	h.expect(":1", "EXISTS", "old")
}

// hold has somebody take a lock as a client of Redis.
func (h *fixture) hold(lock, owner string) {
	h.t.Helper()
	a := &command.Acquire{Name: lock, Key: service.NewKey(), Ttl: int64(time.Minute), Owner: owner, Metadata: stringPrefix + "x"}
	if out, err := h.node.Acquire(h.t.Context(), a, node.Policy{}); err != nil || out.Code != locktable.Granted {
		h.t.Fatal(out, err)
	}
}

// TestBusyKeyIsNotSet: the client is told that the keys before this one are set.
func TestBusyKeyIsNotSet(t *testing.T) {
	h := newFixture(t)
	h.open()
	h.hold("a", "")
	h.hold("b", "")
	h.before = func(lock string) {
		if lock == "b" { // it falls free at the last moment
			b := &command.Break{Name: "b", UpToToken: 1 << 60, Reason: "test"}
			if out, err := h.node.Propose(t.Context(), command.FromBreak(b)); err != nil || out.Code != locktable.Released {
				t.Error(out, err)
			}
		}
	}
	h.expect("-BUSY", "MSET", "a", "1", "b", "2")
	h.expect("1", "GET", "a")
	h.expect("$-1", "GET", "b")
}

// TestHashBelowZero says what is wrong.
func TestHashBelowZero(t *testing.T) {
	h := newFixture(t)
	h.open()
	h.expect("-"+string(errCount), "HINCRBY", "free", "me", "-1")
}

// TestLongScript: compiling takes time that grows with the square of the length.
func TestLongScript(t *testing.T) {
	h := newFixture(t)
	h.open()
	h.expect("-ERR", "EVAL", "return 1 --"+strings.Repeat("x", 100_000), "0")
	h.expect("-ERR", "SCRIPT", "LOAD", "return 1 --"+strings.Repeat("x", 100_000))
}

// TestManyKeys: they are read a page at a time.
func TestManyKeys(t *testing.T) {
	h := newFixture(t)
	h.open()
	for i := range 2*maxPage + 1 {
		h.hold(fmt.Sprint("k", i), "")
	}
	h.expect(fmt.Sprintf(":%d", 2*maxPage+1), "DBSIZE")
	if got := len(strings.Fields(h.do("KEYS", "*"))); got != 2*maxPage+1 {
		t.Errorf("%d keys", got)
	}
}

// limit lets the client in with a token that may break locks, and take and await as many as most.
func (h *fixture) limit(most uint32) {
	h.t.Helper()
	k := auth.HashKey("secret")
	a := &command.AccessToken{Name: "web", Sha256: k.SHA256[:], Sha1Twice: k.SHA1Twice[:], Rights: []string{"lock:*", "look:*", "break:*"}, MaxLocks: most}
	if out, err := h.node.Propose(h.t.Context(), command.FromPutAccessToken(&command.PutAccessToken{AccessToken: a})); err != nil || out.Code != locktable.Done {
		h.t.Fatal(out, err)
	}
	h.open()
	h.expect("+OK", "AUTH", "secret")
}

const shareUsed = "-ERR Your token holds and waits for as many"

// TestRefusedReplacement: the client is told why it cannot have a key that somebody holds, and nothing was changed.
func TestRefusedReplacement(t *testing.T) {
	h := newFixture(t)
	h.hold("job", "")
	h.limit(1)
	h.expect("+OK", "SET", "mine", "a", "EX", "60")
	h.expect(shareUsed, "SET", "free", "b", "EX", "60")
	h.expect(shareUsed, "SET", "job", "b", "EX", "60")
	h.expect("+OK", "MULTI")
	h.expect("+QUEUED", "EXPIRE", "mine", "600")
	h.expect("+QUEUED", "SET", "job", "b", "EX", "60")
	h.expect(shareUsed, "EXEC")
	h.expect("[x :1]", "EVAL", "return {redis.call('get', 'job'), redis.call('ttl', 'mine') <= 60}", "0")
}

// TestPartlyRefusedReplacement: holders that have made way cannot be called back, so the client is told of them.
func TestPartlyRefusedReplacement(t *testing.T) {
	h := newFixture(t)
	h.hold("a", "")
	h.hold("b", "")
	h.limit(1)
	h.expect(shareUsed+" locks and tasks as it may; release some. So the key 'b' was not set, but some of the others were.", "MSET", "a", "1", "b", "2")
	h.expect("[1 x]", "MGET", "a", "b")
}

// TestFreeKeyInDemand: nobody holds the key, but somebody waits for it and another one together.
func TestFreeKeyInDemand(t *testing.T) {
	h := newFixture(t)
	h.hold("other", "")
	h.open()
	both := &command.Acquire{Key: service.NewKey(), Ttl: int64(time.Minute), Wait: int64(time.Minute), Set: []*command.SetMember{{Name: "free"}, {Name: "other"}}}
	if out, err := h.node.Propose(t.Context(), command.FromAcquire(both)); err != nil || out.Code != locktable.Waiting {
		t.Fatal(out, err)
	}
	h.expect("-"+string(errInDemand), "SET", "free", "1", "NX", "PX", "60000")
	h.expect("-"+string(errInDemand), "SET", "free", "1")
}

// TestListingsSeeEarlierCommands of their own transaction or script.
func TestListingsSeeEarlierCommands(t *testing.T) {
	h := newFixture(t)
	h.open()
	h.expect("+OK", "SET", "old", "1")
	h.expect("+OK", "MULTI")
	for _, command := range []string{"SET new 1", "SET " + latchPrefix + "{a} 1", "KEYS n*", "DEL old", "KEYS *", "SCAN 0", "DBSIZE", "FLUSHALL", "KEYS *", "DBSIZE", "SET last 1"} {
		h.expect("+QUEUED", strings.Fields(command)...)
	}
	h.expect("[+OK +OK [new] :1 [new] [0 [new]] :1 +OK [] :0 +OK]", "EXEC")
	h.expect("[last]", "KEYS", "*")
	h.expect("[[new last] :0]", "EVAL", `redis.call('set', 'new', 1) local all = redis.call('keys', '*') redis.call('flushdb') return {all, redis.call('dbsize')}`, "0")
	h.expect(":0", "DBSIZE")
}

// TestTokenOfTheSameTransaction: a token of the holder before would let a late writer pass.
func TestTokenOfTheSameTransaction(t *testing.T) {
	h := newFixture(t)
	h.hold("job", "")
	h.open()
	h.expect(":1", "LOCK.TOKEN", "job", "x")
	h.expect("+OK", "MULTI")
	for _, command := range []string{"LOCK.TOKEN job x", "SET free 1", "LOCK.TOKEN free 1", "SET job 1", "LOCK.TOKEN job 1", "SET brief 1", "LOCK.TOKEN brief 1", "DEL brief"} {
		h.expect("+QUEUED", strings.Fields(command)...)
	}
	h.expect("[:1 +OK :2 +OK :3 +OK $-1 :1]", "EXEC")
	h.expect(":3", "LOCK.TOKEN", "job", "1")
	h.expect("-"+string(errNoToken), "EVAL", "redis.call('set', 'job', 2) return redis.call('lock.token', 'job', 2)", "0")
	h.expect("1", "GET", "job")
}

// TestRefusedCommandOfAScript: a script may go on after a refusal, and the refused command changes nothing.
func TestRefusedCommandOfAScript(t *testing.T) {
	h := newFixture(t)
	h.open()
	long := strings.Repeat("x", 100_000)
	h.expect("[1 $-1]", "EVAL", "redis.call('set', 'a', 1) redis.pcall('mset', 'a', 2, 'b', 2, 'c', ARGV[1]) return redis.call('mget', 'a', 'b')", "0", long)
	h.expect("[1 $-1]", "MGET", "a", "b")
}
