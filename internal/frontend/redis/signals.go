package redis

import (
	"strconv"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// signalPrefix marks the lists with which python-redis-lock wakes the clients that wait for
// lock:NAME. The lists are local to a node. BLPOP therefore also watches the lock itself, and
// returns when the lock befree free on any node and through any protocol.
const signalPrefix = "lock-signal:"

// notify returns the handler for LPUSH or PUBLISH, which libraries use to wake waiting clients. In
// a script, any list or channel other than a signal is accepted and ignored, because the release
// itself wakes the waiters.
func notify(command string) func(t *tx, args []string) (any, error) {
	return func(t *tx, args []string) (any, error) {
		if !strings.HasPrefix(args[0], signalPrefix) {
			if t.scripted {
				return int64(0), nil
			}
			return nil, errDataCommand(command)
		}
		k, err := t.key(args[0])
		if err != nil {
			return nil, err
		}
		n := k.length() + len(args) - 1
		return int64(n), t.put(args[0], k, value{text: strconv.Itoa(n), ttl: k.now.ttl})
	}
}

// length returns the number of elements in a signal list. The elements themselves are not stored.
func (k *key) length() int {
	n, _ := strconv.Atoi(k.now.text)
	return n
}

func llen(t *tx, args []string) (any, error) {
	if !strings.HasPrefix(args[0], signalPrefix) {
		return nil, errDataCommand("LLEN")
	}
	k, err := t.key(args[0])
	if err != nil {
		return nil, err
	}
	return int64(k.length()), nil
}

// blpop implements BLPOP for python-redis-lock: it waits until the lock may be free.
func blpop(t *tx, args []string) (any, error) {
	name, ok := strings.CutPrefix(args[0], signalPrefix)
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
	if t.c.flush(); t.c.writeErr != nil {
		return nil, apierr.ErrGone
	}
	free, err := t.c.awaitFree("lock:"+name, timeout, func() bool { return t.c.frontend.auxKeys.pop(args[0]) })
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
	over := time.NewTimer(timeout)
	defer over.Stop()
	for {
		if woken() {
			return true, nil
		}
		var blocked time.Duration // by a lock delay or a subtree lock, whose end wakes no watch
		free := false
		err := c.svc.ReadLock(c.conn, lock, func(t *locktable.Table, now locktable.Time) {
			k := readKey(t, lock, now)
			if free = !k.before.exists; k.version.Blocked {
				blocked = k.before.ttl
			}
		})
		if err != nil || free {
			return true, err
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
