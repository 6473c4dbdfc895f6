//go:build linux && torture

package torture

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// The Redis workload has three kinds of client:
//
//   - Tasks share a few connections, over which their commands are pipelined. They acquire, renew,
//     read and release contended keys.
//   - Long holders use the same connections. Each keeps one lease from before the first fault until
//     after the last, and so through any upgrade.
//   - Racers come in pairs. At the same moment, one runs "take A if B is free" and the other "take
//     B if A is free", as a script or with WATCH. At most one may succeed.
//
// Every acquire uses a unique value, and is recorded as a redisLease for checkRedis.
const (
	sharedConnections  = 2
	tasksPerConnection = 32
	contendedKeys      = 48
	longHolders        = 8
	racerPairs         = 2

	// pipelineDelay makes the tasks' commands share writes without needing a high request rate.
	pipelineDelay = 20 * time.Millisecond
	taskTTL       = 4 * time.Second
	// longHolderTTL outlasts any outage in a run.
	longHolderTTL = 10 * time.Minute
)

const (
	releaseScript    = `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) else return 0 end`
	renewScript      = `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("pexpire", KEYS[1], ARGV[2]) else return 0 end`
	takeIfFreeScript = `if redis.call("exists", KEYS[2]) == 0 then return redis.call("set", KEYS[1], ARGV[1], "NX", "PX", ARGV[2]) end return false`
)

var errAborted = errors.New("the client aborted the transaction")

// redisWorkload is the set of Redis clients of a run.
type redisWorkload struct {
	*testRun
	rand    *lockedRand
	clients []*redisClient
	over    atomic.Bool
	group   sync.WaitGroup
	serial  atomic.Int64 // for unique values and keys

	pipelined, grants, denials, renewals, failures atomic.Int64
	// The races in which both racers got a definite reply, by kind.
	scriptRaces, watchRaces atomic.Int64
}

// startRedis starts the workload, and returns once the long holders have their leases.
func startRedis(r *testRun) *redisWorkload {
	w := &redisWorkload{testRun: r, rand: &lockedRand{r: rand.New(rand.NewPCG(r.seed, 1<<42))}}
	r.t.Cleanup(w.stop)
	for range sharedConnections {
		w.newClient(pipelineDelay)
	}
	shared := slices.Clone(w.clients)
	for i := range longHolders {
		c := shared[i%len(shared)]
		var l *redisLease
		err := eventually(startTimeout, func() error {
			if l = w.acquire(c, "redis-long-"+w.unique(), longHolderTTL); l == nil {
				return errNotYet
			}
			return nil
		})
		if err != nil {
			r.t.Fatalf("acquiring a Redis lock before the first fault: %v", err)
		}
		w.group.Go(func() { w.holdThroughout(c, l) })
	}
	for i := range sharedConnections * tasksPerConnection {
		w.repeat(func() { w.runTask(shared[i%len(shared)]) })
	}
	for range racerPairs {
		racers := [2]*redisClient{w.newClient(0), w.newClient(0)}
		w.repeat(func() { w.race(racers) })
	}
	return w
}

func (w *redisWorkload) newClient(delay time.Duration) *redisClient {
	c := &redisClient{dial: func() (*redisConn, error) {
		n := w.c.nodes[w.rand.IntN(nodeCount)]
		_, addr := w.net.redisAddr(n.index)
		return dialRedis(n.name, addr, delay, &w.pipelined)
	}}
	w.clients = append(w.clients, c)
	return c
}

// repeat calls step in a new goroutine until the workload stops.
func (w *redisWorkload) repeat(step func()) {
	w.group.Go(func() {
		for !w.over.Load() {
			step()
			w.rest(50, 400)
		}
	})
}

// stop lets the clients finish, and waits for them.
func (w *redisWorkload) stop() {
	w.over.Store(true)
	w.group.Wait()
	for _, c := range w.clients {
		c.close()
	}
}

func (w *redisWorkload) rest(least, most int) {
	time.Sleep(time.Duration(least+w.rand.IntN(most-least)) * time.Millisecond)
}

func (w *redisWorkload) unique() string { return strconv.FormatInt(w.serial.Add(1), 10) }

func millis(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }

// send runs a command for l. A reply that is neither an error nor one of want is recorded as a
// violation: on a shared connection, it probably belongs to another command.
func (w *redisWorkload) send(c *redisConn, l *redisLease, args []string, want ...redisReply) redisReply {
	if c == nil {
		return "-not connected"
	}
	reply := c.do(args...)
	if reply.failed() {
		w.failures.Add(1)
	} else if !slices.Contains(want, reply) {
		l.Unexpected = fmt.Sprintf("%q at %s returned %q at %s, want one of %q", args, c.node, reply, at(w.history.now()), want)
	}
	return reply
}

// record adds an attempt to acquire l, sent at the given time, to the history. It returns nil
// unless the attempt was granted.
func (w *redisWorkload) record(l *redisLease, sent int64, granted bool) *redisLease {
	if granted {
		l.Granted, l.Until = w.history.now(), sent+int64(l.TTL)
		w.grants.Add(1)
	}
	if granted || l.Unexpected != "" {
		w.history.addRedis(l)
	}
	if !granted {
		return nil
	}
	return l
}

// acquire makes one attempt to acquire a key, and returns nil if it fails.
func (w *redisWorkload) acquire(c *redisClient, key string, ttl time.Duration) *redisLease {
	l, sent := newRedisLease(key, w.unique(), ttl), w.history.now()
	reply := w.send(c.connect(), l, []string{"SET", key, l.Value, "NX", "PX", millis(ttl)}, "+OK", nilReply)
	if reply == nilReply {
		w.denials.Add(1)
	}
	return w.record(l, sent, reply == "+OK")
}

// renew makes one attempt to renew l, and reports whether it succeeded.
func (w *redisWorkload) renew(c *redisClient, l *redisLease) bool {
	sent := w.history.now()
	reply := w.send(c.connect(), l, []string{"EVAL", renewScript, "1", l.Key, l.Value, millis(l.TTL)}, ":1", ":0")
	switch reply {
	case ":1":
		l.Until = sent + int64(l.TTL)
		w.renewals.Add(1)
	case ":0":
		l.Lost = min(l.Lost, w.history.now())
	}
	return reply == ":1"
}

// read checks that the key still has the value of l. GET takes the server's general path, and so
// ends a window of pipelined commands.
func (w *redisWorkload) read(c *redisClient, l *redisLease) {
	if conn := c.connect(); conn != nil {
		if reply := conn.do("GET", l.Key); !reply.failed() && reply != redisReply("$"+l.Value) {
			l.Lost = min(l.Lost, w.history.now())
		}
	}
}

// release makes one attempt to release l, and reports whether it got a definite reply.
func (w *redisWorkload) release(c *redisClient, l *redisLease) bool {
	l.ReleaseSent = min(l.ReleaseSent, w.history.now())
	return !w.send(c.connect(), l, []string{"EVAL", releaseScript, "1", l.Key, l.Value}, ":1", ":0").failed()
}

// runTask tries to acquire a contended key, holds it briefly, and usually releases it.
func (w *redisWorkload) runTask(c *redisClient) {
	l := w.acquire(c, fmt.Sprint("redis-", w.rand.IntN(contendedKeys)), taskTTL)
	if l == nil {
		return
	}
	for range 1 + w.rand.IntN(2) {
		w.rest(5, 200)
		if w.rand.IntN(4) == 0 {
			w.read(c, l)
		} else {
			w.renew(c, l)
		}
	}
	if w.rand.IntN(40) > 0 {
		w.release(c, l)
	}
}

// holdThroughout renews l until the workload stops, and then checks that it is still held.
func (w *redisWorkload) holdThroughout(c *redisClient, l *redisLease) {
	for !w.over.Load() {
		w.renew(c, l)
		w.rest(300, 700)
	}
	err := eventually(startTimeout, func() error {
		if l.ReleaseSent == never && l.Lost == never && !w.renew(c, l) || !w.release(c, l) {
			return errNotYet
		}
		return nil
	})
	if err != nil {
		w.t.Errorf("L2: cannot renew and release %s after the last fault: %v", l.Key, err)
	}
}

// race runs two transactions that exclude each other at the same time. A winner keeps its key until
// both have finished, so two winners always have overlapping leases.
func (w *redisWorkload) race(racers [2]*redisClient) {
	name := "redis-race-" + w.unique()
	keys := [2]string{name + "-a", name + "-b"}
	var (
		leases          [2]*redisLease
		definite, watch [2]bool
		group           sync.WaitGroup
	)
	conns := [2]*redisConn{racers[0].connect(), racers[1].connect()}
	for i, c := range conns {
		take := w.takeByScript
		if watch[i] = w.rand.IntN(2) == 0; watch[i] {
			take = w.takeByWatch
		}
		group.Go(func() {
			l, sent := newRedisLease(keys[i], w.unique(), taskTTL), w.history.now()
			l.Race = name
			reply := take(c, l, keys[1-i])
			leases[i], definite[i] = w.record(l, sent, reply == "+OK" || reply == "[+OK]"), !reply.failed()
		})
	}
	group.Wait()
	switch {
	case !definite[0] || !definite[1]:
	case watch[0] || watch[1]:
		w.watchRaces.Add(1)
	default:
		w.scriptRaces.Add(1)
	}
	for i, l := range leases {
		if l != nil {
			w.release(racers[i], l)
		}
	}
}

// takeByScript acquires l if the key other does not exist, with a script.
func (w *redisWorkload) takeByScript(c *redisConn, l *redisLease, other string) redisReply {
	return w.send(c, l, []string{"EVAL", takeIfFreeScript, "2", l.Key, other, l.Value, millis(l.TTL)}, "+OK", nilReply)
}

// takeByWatch acquires l if the key other does not exist, with WATCH, MULTI and EXEC.
func (w *redisWorkload) takeByWatch(c *redisConn, l *redisLease, other string) redisReply {
	reply := w.send(c, l, []string{"WATCH", other}, "+OK")
	if reply == "+OK" {
		reply = w.send(c, l, []string{"EXISTS", other}, ":0", ":1")
	}
	switch {
	case reply == ":1" && w.send(c, l, []string{"UNWATCH"}, "+OK") == "+OK":
		return nilReply
	case reply == ":0" && w.send(c, l, []string{"MULTI"}, "+OK") == "+OK" &&
		w.send(c, l, []string{"SET", l.Key, l.Value, "NX", "PX", millis(l.TTL)}, "+QUEUED") == "+QUEUED":
		return w.send(c, l, []string{"EXEC"}, "[+OK]", nilReply)
	case c != nil:
		c.close(errAborted) // discards the connection's transaction state
	}
	return redisReply("-" + errAborted.Error())
}

// shortfalls lists what a run of this many minutes has exercised too little.
func (w *redisWorkload) shortfalls(minutes float64) []string {
	count := func(n *atomic.Int64) int { return int(n.Load()) }
	return belowMinimum(minutes,
		minimum{"pipelined Redis commands", count(&w.pipelined), 1000},
		minimum{"Redis grants", count(&w.grants), 200},
		minimum{"Redis acquires of held keys", count(&w.denials), 100},
		minimum{"Redis renewals", count(&w.renewals), 100},
		minimum{"isolated races between scripts", count(&w.scriptRaces), 5},
		minimum{"isolated races with WATCH", count(&w.watchRaces), 15},
	)
}

func (w *redisWorkload) String() string {
	return fmt.Sprintf("Redis: %d pipelined commands, %d grants, %d acquires of held keys, %d renewals, %d errors\n"+
		"Redis: %d races between mutually exclusive scripts, %d with WATCH",
		w.pipelined.Load(), w.grants.Load(), w.denials.Load(), w.renewals.Load(), w.failures.Load(),
		w.scriptRaces.Load(), w.watchRaces.Load())
}
