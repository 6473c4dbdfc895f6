//go:build linux && torture

package soak

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// Each visit uses names that no other has used. What it leaves behind expires within seconds.
var clients = []struct {
	name  string
	visit func(*node) error
}{
	{"acquire and release", acquireAndRelease},
	{"abandoned lease", abandonLease},
	{"abandoned session", abandonSession},
	{"task", runTask},
	{"rate limit", useRateLimit},
	{"reader", readUnknownNames},
	{"event stream", leaveStream},
	{"text API waiter", leaveTextQueue},
	{"classic API waiter", leaveClassicQueue},
	{"Terraform", lockState},
	{"Redis transaction", leaveTransaction},
	{"Redis waiter", leaveRedisWait},
	{"MySQL waiter", leaveMySQLQueue},
}

func newName() string { return harness.NewKey() }

func oneOf(choices ...string) string { return choices[rand.IntN(len(choices))] }

func acquireAndRelease(n *node) error {
	path := "/v1/locks/" + newName()
	key, err := n.create(path, fmt.Sprintf(`{"ttl": 10, "owner": %q}`, newName()), "key")
	if err == nil {
		_, err = n.call("DELETE", path, "", "Lock-Key", key)
	}
	return err
}

func abandonLease(n *node) error {
	_, err := n.call("POST", "/v1/locks/"+newName()+"%2F"+newName(), `{"ttl": 1, "lock_delay": 1}`)
	return err
}

func abandonSession(n *node) error {
	session, err := n.create("/v1/sessions", `{"ttl": 5}`, "id")
	if err == nil {
		_, err = n.call("POST", "/v1/locks", fmt.Sprintf(`{"names": [%q, %q], "session": %q}`, newName(), newName(), session))
	}
	return err
}

func runTask(n *node) error {
	path := "/v1/tasks/" + newName()
	key, err := n.create(path, `{"ttl": 10}`, "key")
	if err == nil {
		_, err = n.call("POST", path+oneOf("/complete", "/fail"), fmt.Sprintf(`{"key": %q}`, key))
	}
	_, forgetErr := n.call("DELETE", path, "")
	return errors.Join(err, forgetErr)
}

func useRateLimit(n *node) error {
	name := newName()
	_, setErr := n.call("PUT", "/v1/limits/"+name, `{"slots": 3, "per": 1}`)
	_, acquireErr := n.call("POST", "/v1/locks/"+name, `{"ttl": 1}`)
	_, removeErr := n.call("DELETE", "/v1/limits/"+name, "")
	return errors.Join(setErr, acquireErr, removeErr)
}

func readUnknownNames(n *node) error {
	var rejection *statusError
	if _, err := n.call("GET", "/"+newName(), ""); !errors.As(err, &rejection) || rejection.status != http.StatusNotFound {
		return fmt.Errorf("an unknown route: got %v, want status 404", err)
	}
	_, err := n.call("GET", oneOf("/v1/locks/"+newName()+"/history", "/v1/locks?prefix="+newName(), "/v1/findings"), "")
	return err
}

func leaveStream(n *node) error {
	c := dial(n.http)
	c.send(httpGet(oneOf("/v1/events", "/v1/locks/"+newName()+"/events", "/v1/tasks/"+newName()+"/events")))
	c.expect("HTTP/1.1 200")
	return c.hangUp()
}

func leaveTextQueue(n *node) error {
	path := "/getLock/" + newName() + "/1"
	return leaveQueue(n, path, path+"?timeout=60")
}

func leaveClassicQueue(n *node) error {
	path := "/getlock?lifetime=1&lockname=" + newName()
	return leaveQueue(n, path, path+"&timeout=60")
}

// leaveQueue acquires a lock, and then hangs up on a second request that waits for it.
func leaveQueue(n *node, acquire, wait string) error {
	if _, err := n.call("GET", acquire, ""); err != nil {
		return err
	}
	c := dial(n.http)
	c.send(httpGet(wait))
	return c.hangUp()
}

// lockState is a Terraform run, which is killed half of the time.
func lockState(n *node) error {
	path, info := "/terraform/"+newName(), fmt.Sprintf(`{"ID": %q, "Who": %q}`, newName(), newName())
	_, err := n.call("LOCK", path+"?ttl=5", info)
	if err == nil && rand.IntN(2) == 0 {
		_, err = n.call("UNLOCK", path, info)
	}
	return err
}

// leaveTransaction runs a script that the server has not seen, and hangs up inside MULTI.
func leaveTransaction(n *node) error {
	name, c := newName(), dial(n.redis)
	c.send(redisCommand("EVAL", "redis.call('set', KEYS[1], '"+name+"', 'nx', 'px', 900) return 1", "1", name))
	c.expect(":1")
	c.send(redisCommand("WATCH", name) + redisCommand("MULTI"))
	c.expect("+OK")
	c.expect("+OK")
	return c.hangUp()
}

// leaveRedisWait hangs up while it waits for a lock, in one of the ways in which Redis libraries do.
func leaveRedisWait(n *node) error {
	name, c := newName(), dial(n.redis)
	c.send(redisCommand("SET", name, newName(), "NX", "PX", "900"))
	c.expect("+OK")
	c.send(oneOf(
		redisCommand("SUBSCRIBE", name),
		redisCommand("BLPOP", "lock-signal:"+name, "0"),
		redisCommand("SET", name, newName(), "NX", "PX", "900"),
	))
	return c.hangUp()
}

// leaveMySQLQueue hangs up while it holds a lock, has a prepared statement, and waits for a lock
// that a client of another protocol holds.
func leaveMySQLQueue(n *node) error {
	const (
		query, prepare = "\x03", "\x16"
		// Protocol 4.1, no limit on packets, utf8mb4, and a user without a password.
		capabilities, maxPacket, charset, user = "\x00\x82\x00\x00", "\x00\x00\x00\x00", "\x2d", "app\x00\x00"
	)
	busy := newName()
	if _, err := n.call("GET", "/getLock/"+busy+"/1", ""); err != nil {
		return err
	}
	c := dial(n.mysql)
	c.expectPackets(1)
	c.send(mysqlPacket(1, capabilities+maxPacket+charset+strings.Repeat("\x00", 23)+user))
	c.expectPackets(1)
	c.send(mysqlPacket(0, query+"SELECT GET_LOCK('"+newName()+"', 0)"))
	c.expectPackets(5) // the number of columns, the column, EOF, the row, EOF
	c.send(mysqlPacket(0, prepare+"SELECT GET_LOCK(?, ?)"))
	c.expectPackets(6) // OK, two parameters, EOF, the column, EOF
	c.send(mysqlPacket(0, query+"SELECT GET_LOCK('"+busy+"', 60)"))
	return c.hangUp()
}

// takeShortLeases takes leases in the fastest way, which is pipelined Redis commands.
func takeShortLeases(c *cluster, leases int) error {
	const batch = 500
	errs := make(chan error)
	for _, n := range c.nodes {
		go func() {
			var err error
			for sent := 0; sent < leases/len(c.nodes) && err == nil; sent += batch {
				var commands strings.Builder
				for range batch {
					commands.WriteString(redisCommand("SET", newName(), newName(), "NX", "PX", "1000"))
				}
				c := dial(n.redis)
				c.send(commands.String())
				for range batch {
					c.expect("+OK")
				}
				err = c.hangUp()
			}
			errs <- err
		}()
	}
	var err error
	for range c.nodes {
		err = errors.Join(err, <-errs)
	}
	return err
}

// displaceCachedEntries commits more small entries than a node's log cache holds, which is 512. The
// cache would otherwise keep the large entries of the burst, whose total size varies by megabytes.
func displaceCachedEntries(n *node) error {
	c := dial(n.redis)
	for range 600 {
		c.send(redisCommand("SET", newName(), "x", "NX", "PX", "1000"))
		c.expect("+OK")
	}
	return c.hangUp()
}
