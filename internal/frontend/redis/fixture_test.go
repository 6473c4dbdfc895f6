package redis

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/auth"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

const (
	releaseScript = `if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end`
	renewScript   = `if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('pexpire', KEYS[1], ARGV[2]) else return 0 end`
)

// testServer is a node with a Redis frontend. It is also the service's backend, so that tests can
// intervene between the two. Set the hooks before the commands that they affect.
type testServer struct {
	*node.Node
	t        testing.TB
	svc      *service.Service
	frontend *Frontend

	beforeWrite  func(lock string) // runs before an acquire of the lock, or before another batch ("")
	afterRead    func()
	noQuorum     atomic.Bool
	loseOutcomes atomic.Bool // the frontend's writes take effect, but fail with an unknown outcome
	unready      atomic.Bool
	batches      atomic.Int32
}

// quorumTimeout is how long a request takes to fail while testServer.noQuorum is set.
const quorumTimeout = 4 * time.Second

func newServer(t testing.TB) *testServer { return newServerWith(t, node.Config{}) }

func newServerWith(t testing.TB, config node.Config) *testServer {
	t.Helper()
	n, err := node.Open(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() })
	s := &testServer{Node: n, t: t, frontend: New(slog.New(slog.DiscardHandler))}
	s.svc = service.New(s, func() {})
	return s
}

// withServer runs a test in a bubble.
func withServer(t *testing.T, test func(t *testing.T, s *testServer)) {
	synctest.Test(t, func(t *testing.T) { test(t, newServer(t)) })
}

func (s *testServer) Status() node.Status {
	status := s.Node.Status()
	status.Ready = status.Ready && !s.unready.Load()
	return status
}

func (s *testServer) Acquire(ctx context.Context, a node.Queued, p node.Policy) (locktable.Outcome, error) {
	if l, ok := a.(*command.Acquire); ok && s.beforeWrite != nil {
		s.beforeWrite(l.GetName())
	}
	return s.Node.Acquire(ctx, a, p)
}

func (s *testServer) ProposeAll(ctx context.Context, batch []node.Proposal) {
	s.batches.Add(1)
	if s.beforeWrite != nil {
		s.beforeWrite(batch[0].Command.GetAcquire().GetName())
	}
	noQuorum := s.noQuorum.Load()
	if noQuorum {
		time.Sleep(quorumTimeout)
	}
	for i := range batch {
		if noQuorum {
			batch[i].Err = node.ErrUnavailable
		} else if !command.Current.Fits(batch[i].Command, s.Level()) {
			batch[i].Err = node.ErrNotYetSupported
		}
	}
	s.Node.ProposeAll(ctx, batch)
	for i := range batch {
		if s.loseOutcomes.Load() && batch[i].Err == nil {
			batch[i].Outcome, batch[i].Err = locktable.Outcome{}, node.ErrUnknown
		}
	}
}

func (s *testServer) Propose(ctx context.Context, c *command.Command) (locktable.Outcome, error) {
	if !command.Current.Fits(c, s.Level()) {
		return locktable.Outcome{}, node.ErrNotYetSupported
	}
	out, err := s.Node.Propose(ctx, c)
	if s.loseOutcomes.Load() {
		return locktable.Outcome{}, node.ErrUnknown
	}
	return out, err
}

func (s *testServer) Read(ctx context.Context, f func(*locktable.Table, locktable.Time)) error {
	if s.noQuorum.Load() {
		time.Sleep(quorumTimeout)
		return node.ErrUnavailable
	}
	err := s.Node.Read(ctx, f)
	if s.afterRead != nil {
		s.afterRead()
	}
	return err
}

// apply proposes a command, whose outcome must be want.
func (s *testServer) apply(cmd *command.Command, want locktable.Code) {
	s.t.Helper()
	if out, err := s.Node.Propose(s.t.Context(), cmd); err != nil || out.Code != want {
		s.t.Errorf("%v: got outcome %d and error %v, want outcome %d", cmd, out.Code, err, want)
	}
}

// hold sets a key to "x" on behalf of another Redis client, and returns its lock key.
func (s *testServer) hold(lock, owner string) string {
	s.t.Helper()
	a := &command.Acquire{Name: lock, Key: service.NewKey(), Ttl: int64(time.Minute), Owner: owner, Metadata: stringPrefix + "x"}
	s.apply(command.FromAcquire(a), locktable.Granted)
	return a.GetKey()
}

// holdNatively acquires a lock as a client of another protocol, and returns its lock key.
func (s *testServer) holdNatively(lock string, wait time.Duration) string {
	s.t.Helper()
	a := &command.Acquire{Name: lock, Key: service.NewKey(), Ttl: int64(time.Minute), Wait: int64(wait)}
	if out, err := s.Node.Acquire(s.t.Context(), a, node.Policy{}); err != nil || out.Code != locktable.Granted {
		s.t.Errorf("acquiring %s: got outcome %d and error %v, want a grant", lock, out.Code, err)
	}
	return a.GetKey()
}

func (s *testServer) release(lock, key string) {
	s.t.Helper()
	s.apply(command.FromRelease(&command.Release{Name: lock, Key: key}), locktable.Released)
}

// connectAs creates an access token whose secret equals its name, and logs in with it.
func (s *testServer) connectAs(token *command.AccessToken) *testClient {
	s.t.Helper()
	hashes := auth.HashKey(token.GetName())
	token.Sha256, token.Sha1Twice = hashes.SHA256[:], hashes.SHA1Twice[:]
	s.apply(command.FromPutAccessToken(&command.PutAccessToken{AccessToken: token}), locktable.Done)
	c := s.connect()
	c.expect("+OK", "AUTH", token.GetName())
	return c
}

// testClient is a connection without buffers: a write blocks until the other side has read it.
type testClient struct {
	t    testing.TB
	conn net.Conn
	in   *bufio.Reader
	done chan struct{} // closed when the server has stopped serving it
}

func (s *testServer) connect() *testClient { return s.connectWith(auth.Caller{}) }

func (s *testServer) connectWith(caller auth.Caller) *testClient {
	serverEnd, clientEnd := net.Pipe()
	c := &testClient{t: s.t, conn: clientEnd, in: bufio.NewReader(clientEnd), done: make(chan struct{})}
	conn, svc := service.NewConn(serverEnd), s.svc // a test may replace s.svc for later connections
	conn.SetCaller(caller)
	go func() {
		defer close(c.done)
		defer conn.Abort()
		s.frontend.Serve(svc, conn)
	}()
	s.t.Cleanup(func() { _ = errors.Join(clientEnd.Close(), serverEnd.Close()) })
	return c
}

func encode(commands ...[]string) (b []byte) {
	for _, args := range commands {
		b = fmt.Appendf(b, "*%d\r\n", len(args))
		for _, arg := range args {
			b = fmt.Appendf(b, "$%d\r\n%s\r\n", len(arg), arg)
		}
	}
	return b
}

func setNXCommand(key, value string) []string {
	return []string{"SET", key, value, "NX", "PX", "60000"}
}

// send writes commands with one write, and waits until the server has read them.
func (c *testClient) send(commands ...[]string) {
	c.t.Helper()
	if _, err := c.conn.Write(encode(commands...)); err != nil {
		c.t.Error(err)
	}
}

// pipeline sends commands with one write, and returns their replies.
func (c *testClient) pipeline(commands ...[]string) (replies []string) {
	c.t.Helper()
	go func() { _, _ = c.conn.Write(encode(commands...)) }()
	for range commands {
		replies = append(replies, c.reply())
	}
	return replies
}

func (c *testClient) do(args ...string) string {
	c.t.Helper()
	c.send(args)
	return c.reply()
}

// reply reads a reply. A bulk string is returned bare, and an array in brackets.
func (c *testClient) reply() string {
	c.t.Helper()
	line, err := c.in.ReadString('\n')
	if err != nil {
		return "connection failed: " + err.Error()
	}
	line = strings.TrimSuffix(line, "\r\n")
	n, _ := strconv.Atoi(line[1:])
	switch {
	case line[0] == '$' && n >= 0:
		text := make([]byte, n+2)
		_, _ = io.ReadFull(c.in, text)
		return string(text[:n])
	case line[0] == '*' && n >= 0:
		elements := make([]string, n)
		for i := range elements {
			elements[i] = c.reply()
		}
		return "[" + strings.Join(elements, " ") + "]"
	}
	return line
}

// expect runs a command whose reply must start with want.
func (c *testClient) expect(want string, args ...string) {
	c.t.Helper()
	if got := c.do(args...); !strings.HasPrefix(got, want) {
		c.t.Errorf("%.60q: got %.200s, want %s", args, got, want)
	}
}

// expectReply reads a reply, which must start with want.
func (c *testClient) expectReply(want string) {
	c.t.Helper()
	if got := c.reply(); !strings.HasPrefix(got, want) {
		c.t.Errorf("got %.200s, want %s", got, want)
	}
}

// expectMulti runs commands, given as space-separated words, between MULTI and EXEC.
func (c *testClient) expectMulti(want string, commands ...string) {
	c.t.Helper()
	c.expect("+OK", "MULTI")
	for _, command := range commands {
		c.expect("+QUEUED", strings.Fields(command)...)
	}
	c.expect(want, "EXEC")
}

// expectPipeline sends commands with one write. want is their replies, separated by spaces.
func (c *testClient) expectPipeline(want string, commands ...[]string) {
	c.t.Helper()
	if got := strings.Join(c.pipeline(commands...), " "); got != want {
		c.t.Errorf("%.60q: got %s, want %s", commands, got, want)
	}
}
