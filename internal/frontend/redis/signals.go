package redis

import (
	"strconv"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// signals begins the names of lists by which python-redis-lock wakes clients that wait for lock:NAME. Other nodes do not have their
// elements. But BLPOP also watches the lock, so that it ends when the lock becomes free, on whatever node and through whatever protocol.
const signals = "lock-signal:"

// signal is a command by which libraries wake each other: LPUSH, and PUBLISH in a script, where the lock itself does that.
func signal(t *tx, w []string) (any, error) {
	if !strings.HasPrefix(w[0], signals) {
		if t.scripted {
			return int64(0), nil
		}
		return nil, errNoRedis("lists and messages")
	}
	k, err := t.key(w[0])
	if err != nil {
		return nil, err
	}
	n := k.length() + len(w) - 1
	return int64(n), t.put(w[0], k, value{text: strconv.Itoa(n), left: k.now.left})
}

// length is how many elements a list of signals has. Their values do not matter.
func (k *key) length() int {
	n, _ := strconv.Atoi(k.now.text)
	return n
}

func listLength(t *tx, w []string) (any, error) {
	if !strings.HasPrefix(w[0], signals) {
		return nil, errNoRedis("lists")
	}
	k, err := t.key(w[0])
	if err != nil {
		return nil, err
	}
	return int64(k.length()), nil
}

// awaitSignal is BLPOP, as python-redis-lock uses it: it waits until a lock may be free.
func awaitSignal(t *tx, w []string) (any, error) {
	name, ok := strings.CutPrefix(w[0], signals)
	if len(w) != 2 || !ok {
		return nil, errNoRedis("lists")
	}
	patience, ok := service.ParseWait(w[1])
	if ok && patience < 0 {
		return nil, fault("ERR timeout is negative")
	}
	if !ok {
		return nil, fault("ERR timeout is not a float or out of range")
	}
	if patience == 0 {
		patience = 24 * time.Hour
	}
	if err := t.c.flush(false); err != nil {
		return nil, apierr.ErrGone
	}
	comes, err := t.c.awaitFree("lock:"+name, patience, func() bool { return t.c.door.notes.pop(w[0]) })
	if err != nil || !comes {
		return noList{}, err
	}
	return []any{w[0], "1"}, nil
}

// awaitFree returns true when nobody holds the lock or woken returns true, and false when patience has passed.
func (c *client) awaitFree(lock string, patience time.Duration, woken func() bool) (bool, error) {
	ended := make(chan struct{}, 1)
	defer c.door.whenFree(c.svc, watch{name: lock, wake: func(string) {
		select {
		case ended <- struct{}{}:
		default:
		}
	}})()
	ctx, end := c.conn.Wait()
	defer end()
	over := time.NewTimer(patience)
	defer over.Stop()
	for {
		if woken() {
			return true, nil
		}
		var blocked time.Duration // by a delay, whose end is no event
		free := false
		err := c.svc.ReadLock(c.conn, lock, func(t *locktable.Table, now locktable.Time) {
			k := &key{}
			k.read(t, lock, now)
			if free = !k.before.exists; k.lock == "" {
				blocked = k.before.left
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
