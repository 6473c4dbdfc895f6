package mysql

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// A fixture is a server with one logged-in MySQL client.
type fixture struct {
	t        *testing.T
	node     *node.Node
	svc      *service.Service
	frontend *Frontend
	conn     net.Conn
	isOver   atomic.Bool // the server has stopped serving a connection from dial

	beforeAcquire func() // called before the server acquires a lock
	// afterAcquire can replace the error of an acquire. The node does not abandon it then, like one
	// whose revocation is still under way.
	afterAcquire func() error
	noQuorum     bool
}

// newFixture logs a client in with the given user name and collation ID.
func newFixture(t *testing.T, user string, collation byte) *fixture {
	t.Helper()
	n, err := node.Open(t.Context(), node.Config{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() })

	h := &fixture{t: t, node: n, frontend: New(singleNode{})}
	h.svc = service.New(hookedNode{n, h}, func() {})
	h.conn = h.dial().conn
	h.logIn(user, collation)
	return h
}

// dial returns another client of the same server, which has yet to read the greeting.
func (h *fixture) dial() *fixture {
	serverEnd, clientEnd := net.Pipe()
	h.t.Cleanup(func() { _ = errors.Join(clientEnd.Close(), serverEnd.Close()) })
	client := &fixture{t: h.t, conn: clientEnd}
	go func() {
		h.frontend.Serve(h.svc, service.NewConn(serverEnd))
		client.isOver.Store(true)
	}()
	return client
}

// logIn logs in without a password.
func (h *fixture) logIn(user string, collation byte) {
	h.t.Helper()
	h.packet() // the greeting
	login := binary.LittleEndian.AppendUint32(nil, canProtocol41|canSecure)
	login = append(append(login, 0, 0, 0, 1, collation), make([]byte, 23)...)
	h.send(1, append(append(login, user...), 0, 0))
	if response := h.packet(); response[0] != 0 {
		h.t.Fatalf("login: %q", response)
	}
}

// hookedNode is a node that calls the fixture's hooks.
type hookedNode struct {
	*node.Node
	fixture *fixture
}

func (m hookedNode) Acquire(ctx context.Context, a node.Queued, p node.Policy) (locktable.Outcome, error) {
	if m.fixture.beforeAcquire != nil {
		m.fixture.beforeAcquire()
	}
	out, err := m.Node.Acquire(ctx, a, p)
	if m.fixture.afterAcquire != nil {
		err = m.fixture.afterAcquire()
	}
	return out, err
}

func (m hookedNode) Propose(ctx context.Context, c *command.Command) (locktable.Outcome, error) {
	if m.fixture.noQuorum && c.GetRelease() != nil {
		return locktable.Outcome{}, node.ErrUnavailable
	}
	return m.Node.Propose(ctx, c)
}

func (h *fixture) send(sequence byte, b []byte) {
	h.t.Helper()
	if _, err := h.conn.Write(append([]byte{byte(len(b)), byte(len(b) >> 8), byte(len(b) >> 16), sequence}, b...)); err != nil {
		h.t.Fatal(err)
	}
}

func (h *fixture) packet() []byte {
	h.t.Helper()
	head := make([]byte, 4)
	_, err := io.ReadFull(h.conn, head)
	b := make([]byte, int(head[0])|int(head[1])<<8|int(head[2])<<16)
	if err == nil {
		_, err = io.ReadFull(h.conn, b)
	}
	if err != nil {
		h.t.Fatal(err)
	}
	return b
}

// query runs a statement that selects one short value, and returns the value or the error.
func (h *fixture) query(statement string) string {
	h.t.Helper()
	h.send(0, append([]byte{comQuery}, statement...))
	first := h.packet()
	if first[0] == 0xff {
		return fmt.Sprintf("error %d: %s", binary.LittleEndian.Uint16(first[1:]), first[9:])
	}
	// The column definition, EOF, the row and another EOF.
	_, _, row, _ := h.packet(), h.packet(), h.packet(), h.packet()
	if row[0] == 0xfb {
		return "NULL"
	}
	return string(row[1:])
}

func (h *fixture) expect(statement, want string) {
	h.t.Helper()
	if got := h.query(statement); !strings.HasPrefix(got, want) {
		h.t.Errorf("%s: got %s, want %s", statement, got, want)
	}
}

// unusedBackend is a service.Backend that is ready, and panics if it gets a request.
type unusedBackend struct{ service.Backend }

func (unusedBackend) Status() node.Status { return node.Status{Ready: true} }

// noQuorumBackend is a node that cannot reach the others.
type noQuorumBackend struct{ service.Backend }

func (noQuorumBackend) Status() node.Status { return node.Status{} }

func (noQuorumBackend) Read(context.Context, func(*locktable.Table, locktable.Time)) error {
	return node.ErrUnavailable
}

func TestGreetingIsAnErrorWithoutQuorum(t *testing.T) {
	serverEnd, clientEnd := net.Pipe()
	go New(singleNode{}).Serve(service.New(noQuorumBackend{}, func() {}), service.NewConn(serverEnd))
	h := &fixture{t: t, conn: clientEnd}
	if got := string(h.packet()); got[0] != 0xff || !strings.Contains(got, "no quorum") {
		t.Errorf("got the greeting %q, want an error that names the cause", got)
	}
}

// Connections that never log in must not use up the server's connection limit.
func TestLoginTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		serverEnd, clientEnd := net.Pipe()
		over := make(chan struct{})
		go func() {
			New(singleNode{}).Serve(service.New(unusedBackend{}, func() {}), service.NewConn(serverEnd))
			close(over)
		}()
		h := &fixture{t: t, conn: clientEnd}
		h.packet() // the greeting
		if _, err := clientEnd.Write([]byte{32}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(loginTimeout + time.Second) // virtual time
		select {
		case <-over:
		default:
			t.Error("the connection is still open after the login timeout")
		}
		_ = clientEnd.Close()
		<-over
	})
}

// KILL QUERY interrupts a GET_LOCK even if it has not joined the queue yet.
func TestKillQueryBeforeWaitIsQueued(t *testing.T) {
	h := newFixture(t, "ann", utf8mb4)
	held := &command.Acquire{Name: "a", Key: service.NewKey(), Ttl: int64(time.Minute)}
	if out, err := h.node.Acquire(t.Context(), held, node.Policy{}); err != nil || out.Code != locktable.Granted {
		t.Fatal(out, err)
	}
	id := h.query("SELECT CONNECTION_ID()")
	h.beforeAcquire = func() {
		var n uint32
		_, _ = fmt.Sscan(id, &n)
		if !h.frontend.killLocal(binary.BigEndian.AppendUint32([]byte{1}, n)) {
			t.Error("KILL QUERY did not find the connection")
		}
	}
	h.expect("SELECT GET_LOCK('a', 3)", "error 1317")
	h.beforeAcquire = nil
	h.expect("SELECT GET_LOCK('b', 3)", "1")
}

// A grant that is left behind would be renewed with the connection's other locks. IS_USED_LOCK hides
// such a grant from its own connection, so the test reads the lock table.
func TestFailedGetLockLeavesNoGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newFixture(t, "ann", utf8mb4)
		expectFree := func(name string) {
			t.Helper()
			holders := 0
			err := h.node.Read(t.Context(), func(table *locktable.Table, _ locktable.Time) { holders = table.Summary(name).Holders })
			if err != nil || holders != 0 {
				t.Errorf("%q has %d holders, error %v", name, holders, err)
			}
		}
		h.expect("SELECT GET_LOCK('other', 0)", "1")
		h.afterAcquire = func() error { return node.ErrUnknown }
		h.expect("SELECT GET_LOCK('a', 0)", "error")
		expectFree("a")

		// The grant arrives as the wait is interrupted.
		held := &command.Acquire{Name: "b", Key: service.NewKey(), Ttl: int64(time.Second)}
		if out, err := h.node.Acquire(t.Context(), held, node.Policy{}); err != nil || out.Code != locktable.Granted {
			t.Fatal(out, err)
		}
		h.afterAcquire = func() error { return node.ErrStopping }
		h.expect("SELECT GET_LOCK('b', 3)", "error")
		expectFree("b")
		h.expect("SELECT IS_USED_LOCK('other') = CONNECTION_ID()", "1")
	})
}

func TestConnectionIsClosedIfFailedGetLockCannotBeUndone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newFixture(t, "ann", utf8mb4)
		h.afterAcquire, h.noQuorum = func() error { return node.ErrUnknown }, true
		h.send(0, append([]byte{comQuery}, "SELECT GET_LOCK('a', 0)"...))
		if n, err := h.conn.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("got %d bytes and error %v, want the connection to close", n, err)
		}
	})
}

// A client that found itself to be the holder would go on working, and then lose the lock.
func TestLockIsNotOwnWhileItsReleaseContinues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newFixture(t, "ann", utf8mb4)
		h.expect("SELECT GET_LOCK('once', 0) + GET_LOCK('twice', 0) + GET_LOCK('twice', 0)", "3")
		h.noQuorum = true
		h.expect("SELECT RELEASE_LOCK('once') + RELEASE_LOCK('twice')", "2")
		for _, function := range []string{"IS_USED_LOCK", "LOCK_TOKEN", "RELEASE_LOCK"} {
			h.expect("SELECT "+function+"('once')", "NULL")
		}
		h.expect("SELECT IS_USED_LOCK('twice') = CONNECTION_ID()", "1")
	})
}

// Symfony's MySQL store sends the first of these for every acquire.
func TestNegativeLiteralBesideGetLock(t *testing.T) {
	for expression, again := range map[string]string{
		"IF(IS_USED_LOCK('a') = CONNECTION_ID(), -1, GET_LOCK('a', 0))":                   "-1",
		"CASE WHEN IS_USED_LOCK('a') = CONNECTION_ID() THEN -1 ELSE GET_LOCK('a', 0) END": "-1",
		"IFNULL(GET_LOCK('a', 0), -1)":                                                    "1",
		"COALESCE(GET_LOCK('a', 0), -(1))":                                                "1",
	} {
		h := newFixture(t, "ann", utf8mb4)
		h.expect("SELECT "+expression, "1")
		h.expect("SELECT "+expression, again)
	}
}

// As in MySQL, a statement that fails undoes neither its own acquires nor earlier ones.
func TestFailedStatementKeepsItsLocks(t *testing.T) {
	h := newFixture(t, "ann", utf8mb4)
	h.expect("SELECT GET_LOCK('a', 0)", "1")
	h.expect("SELECT GET_LOCK('a', 0) + 9223372036854775807", "error 1690")
	for _, want := range []string{"1", "1", "NULL"} {
		h.expect("SELECT RELEASE_LOCK('a')", want)
	}
}

// Some applications pass a huge timeout to wait forever.
func TestHugeTimeoutIsAccepted(t *testing.T) {
	h := newFixture(t, "ann", utf8mb4)
	h.expect("SELECT GET_LOCK('a', 2147483647)", "1")
}

// LOCK_TOKEN must not return the fencing token of a lease that is known to be lost.
func TestLockTokenIsNullAfterLeaseIsBroken(t *testing.T) {
	h := newFixture(t, "ann", utf8mb4)
	h.expect("SELECT GET_LOCK('a', 0)", "1")
	b := &command.Break{Name: "a", UpToToken: 1 << 60, Reason: "test"}
	if out, err := h.node.Propose(t.Context(), command.FromBreak(b)); err != nil || out.Code != locktable.Released {
		t.Fatal(out, err)
	}
	h.expect("SELECT RELEASE_LOCK('a')", "error")
	h.expect("SELECT LOCK_TOKEN('a')", "NULL")
}

// The user name becomes the lock owner, so it is converted to UTF-8.
func TestUserInLatin1(t *testing.T) {
	h := newFixture(t, "J\xf6rg", latin1Swedish)
	h.expect("SELECT GET_LOCK('a', 0)", "1")
	err := h.node.Read(t.Context(), func(table *locktable.Table, _ locktable.Time) {
		if l, _ := table.Lock("a", 1); len(l.Holders) != 1 || l.Holders[0].Owner != "Jörg" {
			t.Errorf("got holders %+v, want one with owner Jörg", l.Holders)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
}

// Invalid UTF-8 in an owner could not be written to the log.
func TestUserWithInvalidBytesCanLock(t *testing.T) {
	h := newFixture(t, "J\xf6rg", utf8mb4)
	h.expect("SELECT CONCAT(CURRENT_USER(), GET_LOCK('a', 0))", "J?rg@%1")
}

// Naive backtracking would take exponential time in the number of % wildcards.
func TestLikeAvoidsExponentialBacktracking(t *testing.T) {
	found := make(chan bool)
	go func() { found <- like("character_set_connection", strings.Repeat("%", 60)+"z") }()
	select {
	case <-time.After(30 * time.Second):
		t.Fatal("like did not return")
	case yes := <-found:
		if yes {
			t.Error("got a match, want none")
		}
	}
	for pattern, want := range map[string]bool{
		"": false, "%": true, "a_b": true, "a__": true, "a_": false, "%b": true, "a%": true, "%_%b%": true, `a\_b`: true, `a\%b`: false, "%%%": true, "b%": false, `a_b\`: false,
	} {
		if got := like("a_b", pattern); got != want {
			t.Errorf("%s: got %v, want %v", pattern, got, want)
		}
	}
}

// A long chain of operators is evaluated recursively, so its length is limited.
func TestOperandLimit(t *testing.T) {
	h := newFixture(t, "ann", utf8mb4)
	h.expect("SELECT "+strings.Repeat("1+", 20_000)+"1", "error 1436")
	h.expect("SELECT "+strings.Repeat("1+", 5_000)+"1", "5001")
}

func TestIncompleteStatementError(t *testing.T) {
	for _, s := range []string{"SELECT", "SELECT 1 +", "SELECT GET_LOCK('a',"} {
		if _, err := evaluate(s); err == nil || !strings.HasSuffix(err.Error(), "the statement ends too early.") {
			t.Errorf("%s: %v", s, err)
		}
	}
}

// The total size of a connection's prepared statements is limited.
func TestPreparedStatementSizeLimit(t *testing.T) {
	h := newFixture(t, "ann", utf8mb4)
	prepare := func() []byte {
		h.send(0, append([]byte{comPrepare}, "SELECT 1 /*"+strings.Repeat("x", 1_000_000)+"*/"...))
		response := h.packet()
		if response[0] == 0 {
			_, _ = h.packet(), h.packet() // the column definition and EOF
		}
		return response
	}
	var first, last []byte
	for n := 0; n < 20 && (last == nil || last[0] == 0); n++ {
		last = prepare()
		if first == nil {
			first = last
		}
	}
	if last[0] != 0xff || binary.LittleEndian.Uint16(last[1:]) != 1461 {
		t.Fatalf("preparing 20 MB: got %q, want error 1461", last)
	}
	h.send(0, append([]byte{comClose}, first[1:5]...))
	if again := prepare(); again[0] != 0 {
		t.Errorf("preparing after a close: got %q, want OK", again)
	}
}

func TestNameBelowSubtreeLockIsInUse(t *testing.T) {
	h := newFixture(t, "ann", utf8mb4)
	tree := &command.Acquire{Name: "a/", Tree: true, Key: service.NewKey(), Ttl: int64(time.Hour)}
	if out, err := h.node.Acquire(t.Context(), tree, node.Policy{}); err != nil || out.Code != locktable.Granted {
		t.Fatal(out, err)
	}
	h.expect("SELECT GET_LOCK('a/x', 0.001)", "0")
	h.expect("SELECT IS_FREE_LOCK('a/x')", "0")
	h.expect("SELECT IS_USED_LOCK('a/x')", "4294967295")
	h.expect("SELECT IS_FREE_LOCK('ab')", "1")
	h.expect("SELECT IS_FREE_LOCK('A/X')", "0") // names are converted to lower case
	if _, err := h.node.Propose(t.Context(), command.FromRelease(&command.Release{Key: tree.GetKey()})); err != nil {
		t.Fatal(err)
	}
	h.expect("SELECT GET_LOCK('a/x', 0)", "1")
}

// A request with a head start overtakes GET_LOCK.
func TestWaiterHasNoHeadStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newFixture(t, "ann", utf8mb4)
		propose := func(c *command.Command) locktable.Outcome {
			out, err := h.node.Propose(t.Context(), c)
			if err != nil {
				t.Error(err)
			}
			return out
		}
		holder, urgent := service.NewKey(), service.NewKey()
		propose(command.FromAcquire(&command.Acquire{Name: "db", Key: holder, Ttl: int64(time.Hour)}))
		got := make(chan string)
		go func() { got <- h.query("SELECT GET_LOCK('db', 1)") }()
		synctest.Wait()
		propose(command.FromAcquire(&command.Acquire{Name: "db", Key: urgent, Ttl: int64(time.Hour), Wait: -1, HeadStart: int64(time.Hour)}))
		propose(command.FromRelease(&command.Release{Key: holder}))
		if result := <-got; !strings.HasPrefix(result, "0") {
			t.Errorf("got %s, want 0, because the later request got the lock", result)
		}
	})
}

func TestErrorsDoNotSpeakOfLockKeys(t *testing.T) {
	errs := []error{service.BackendError(t.Context(), node.ErrUnknown)}
	for _, code := range []locktable.Code{locktable.KeySpent, locktable.NoSession} {
		errs = append(errs, apierr.FromOutcome(&locktable.Outcome{Code: code}))
	}
	for _, err := range errs {
		if got := asSQLError(err).text; strings.Contains(got, "key") || strings.Contains(got, "session") {
			t.Errorf("got %q, want an error in the terms of MySQL", got)
		}
	}
}
