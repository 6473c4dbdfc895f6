package redis

import (
	"strconv"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// python-redis-lock and walrus wake the clients that wait for lock:NAME through a list, whose name
// is one of these prefixes followed by NAME. The lists are local to a node. BLPOP therefore also
// watches the lock itself, and returns when the lock becomes free on any node and through any
// protocol. And a script cannot act on what a list contains (tx.command), so it changes the same
// locks on whichever node it runs.
const signalPrefix, walrusSignalPrefix = "lock-signal:", "lock.event:"

func isSignal(name string) bool {
	return strings.HasPrefix(name, signalPrefix) || strings.HasPrefix(name, walrusSignalPrefix)
}

// signalledLock returns the lock that a key is the signal list of.
func signalledLock(list string) (lock string, ok bool) {
	name, ok := strings.CutPrefix(list, signalPrefix)
	if !ok {
		name, ok = strings.CutPrefix(list, walrusSignalPrefix)
	}
	if !ok {
		return "", false
	}
	return "lock:" + name, true
}

// requireForSignal returns an error if a key is a signal list, and the client lacks the permission on
// the list's lock.
func (c *client) requireForSignal(permission acl.Permission, key string) error {
	if lock, ok := signalledLock(key); ok {
		return c.svc.Require(c.conn.Caller(), permission, lock)
	}
	return nil
}

// checkSignalWritable returns an error if a key is a signal list, and the client may neither acquire
// nor break the list's lock. Libraries also signal when they delete another client's lock.
func (c *client) checkSignalWritable(key string) error {
	err := c.requireForSignal(acl.Lock, key)
	if err != nil && c.requireForSignal(acl.Break, key) == nil {
		return nil
	}
	return err
}

// onSignal returns the handler of a list command, which accepts only signal lists.
func onSignal(command string, f func(t *tx, k *key, args []string) (any, error)) func(*tx, []string) (any, error) {
	return func(t *tx, args []string) (any, error) {
		if !isSignal(args[0]) {
			return nil, errDataCommand(command)
		}
		k, err := t.key(args[0])
		if err != nil {
			return nil, err
		}
		return f(t, k, args)
	}
}

// localNumber is the reply to a script's command on a signal list. The script can return it, but not
// use it.
type localNumber int64

const localReason = "a signal list exists only on one node, so a script cannot act on its content"

// hideLocalState converts the reply to a script's command that has used a signal list.
func hideLocalState(reply any) (any, error) {
	if n, ok := reply.(int64); ok {
		return localNumber(n), nil
	}
	if reply == status("OK") {
		return reply, nil
	}
	return nil, errorReply("UNSUPPORTED " + localReason)
}

func lpush(t *tx, k *key, args []string) (any, error) {
	n := k.length() + len(args) - 1
	return int64(n), t.put(args[0], k, value{list: true, text: strconv.Itoa(n), ttl: k.now.ttl})
}

func ltrim(t *tx, k *key, args []string) (any, error) {
	from, to, err := parseRange(args[1], args[2], k.length())
	switch n := to - max(0, from) + 1; {
	case err != nil:
		return nil, err
	case n > 0:
		return status("OK"), t.put(args[0], k, value{list: true, text: strconv.FormatInt(n, 10), ttl: k.now.ttl})
	}
	return status("OK"), t.remove(args[0], k)
}

func llen(_ *tx, k *key, _ []string) (any, error) { return int64(k.length()), nil }

// length returns the number of elements in a signal list. The elements themselves are not stored.
func (k *key) length() int {
	n, _ := strconv.Atoi(k.now.text)
	return n
}

// blpop implements BLPOP for a signal list: it waits until the lock may be free.
func blpop(t *tx, args []string) (any, error) {
	lock, ok := signalledLock(args[0])
	if len(args) != 2 || !ok {
		return nil, errDataCommand("BLPOP")
	}
	timeout, ok := service.ParseWait(args[1])
	if ok && timeout < 0 {
		return nil, errorReply("ERR timeout is negative")
	}
	if !ok {
		return nil, errorReply("ERR timeout is not a float or out of range")
	}
	if timeout == 0 {
		timeout = 24 * time.Hour
	}
	if err := t.c.requireForSignal(acl.Read, args[0]); err != nil {
		return nil, err
	}
	if t.c.flush(); t.c.writeErr != nil {
		return nil, apierr.ErrGone
	}
	free, err := t.c.awaitFree(lock, timeout, func() bool { return t.c.frontend.signals.pop(args[0]) })
	if err != nil || !free {
		return nullArray{}, err
	}
	return []any{args[0], "1"}, nil
}

// awaitFree returns true as soon as the lock is free or woken returns true, and false after the
// timeout.
func (c *client) awaitFree(lock string, timeout time.Duration, woken func() bool) (bool, error) {
	ended := make(chan struct{}, 1)
	defer c.frontend.watchReleases(c.svc, watch{name: lock, wake: func(string) {
		select {
		case ended <- struct{}{}:
		default:
		}
	}})()
	ctx, end := c.conn.Wait()
	defer end()
	start, over := time.Now(), time.NewTimer(timeout)
	defer over.Stop()
	for {
		if woken() {
			return true, nil
		}
		var blocked time.Duration // by a lock delay or a subtree lock, whose end wakes no watch
		var free, reserve bool
		err := c.svc.ReadLock(c.conn, lock, func(t *locktable.Table, now locktable.Time) {
			k := c.readKey(t, lock, now)
			reserve = k.replaceable
			if free = !k.before.exists; k.version.Blocked {
				blocked = k.before.ttl
			}
		})
		if err != nil || free {
			return true, err
		}
		if reserve { // a lock with a queue is never free
			c.startReservation(lock, reservationTTL, start, 0, time.Now())
		}
		var unblocked <-chan time.Time
		if blocked > 0 {
			unblocked = time.After(blocked)
		}
		select {
		case <-ended:
		case <-unblocked:
		case <-over.C:
			return false, nil
		case <-ctx.Done():
			return false, apierr.ErrGone
		}
	}
}
