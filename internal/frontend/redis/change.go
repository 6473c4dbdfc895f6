package redis

import (
	"strconv"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// Commands change what a tx knows of its keys, and commit carries that out. They refuse here what the server would refuse later, when other
// keys may have changed already.

// put gives a key a value.
func (t *tx) put(name string, k *key, v value) error {
	v.exists = true
	if v.left > forever {
		v.left = 0
	}
	if isNote(name) {
		if len(name)+len(v.text) > maxNote {
			return errNoteTooLong
		}
		t.keep(name, k)
		k.now = v
		return nil
	}
	if err := t.mayChange(name, k); err != nil {
		return err
	}
	if _, err := t.wish(name, v); err != nil {
		return err
	}
	t.keep(name, k)
	k.now, k.touched = v, true
	return nil
}

var errNoteTooLong = fault("ERR this server keeps " + strconv.Itoa(maxNote) + " bytes of such a key at most, with its name")

func (t *tx) remove(name string, k *key) error {
	if !isNote(name) {
		if err := t.mayChange(name, k); err != nil {
			return err
		}
	}
	t.keep(name, k)
	k.now = value{}
	return nil
}

// mayChange refuses a client that may not change a key. Since everybody can read the values, they prove nothing here: a client needs the
// right to break locks to end or prolong the hold of a client with another token.
func (t *tx) mayChange(name string, k *key) error {
	if k.foreign {
		return errForeign
	}
	if o := t.order(name, k, service.ActionBreak, ""); o != nil {
		return t.c.svc.RequireAudited(t.c.conn, acl.Break, o)
	}
	return t.c.svc.Require(t.c.conn.Caller(), acl.Lock, name)
}

// isOthers reports whether another client holds the key, as far as the server can tell clients apart.
func (t *tx) isOthers(k *key) bool {
	return k.before.exists && k.holder != t.c.svc.IdentityOf(t.c.conn.Caller())
}

// wish returns the command that takes a key with this value.
func (t *tx) wish(name string, v value) (*command.Acquire, error) {
	ttl, err := t.lifetime(v.left)
	if err != nil {
		return nil, err
	}
	a := &command.Acquire{Name: name, Key: service.NewKey(), Ttl: int64(ttl), Owner: t.c.owner(), Metadata: v.metadata()}
	err = t.c.svc.Check(t.c.conn, func(set *command.Settings) error {
		if len(a.Metadata) > int(set.GetMaxMetadata()) {
			return fault("ERR this server keeps values of " + strconv.Itoa(int(set.GetMaxMetadata())-len(hashPrefix)) + " bytes at most")
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return a, t.c.svc.CheckAcquire(t.c.conn, a)
}

// lifetime returns the lifetime for a client that asks for left. 0 means without end, for which it gets the longest that the server grants.
func (t *tx) lifetime(left time.Duration) (time.Duration, error) {
	most, err := t.c.svc.MaxTTL(t.c.conn)
	if err != nil || left == 0 {
		return endless(most), err
	}
	if left > most {
		return 0, fault("ERR invalid expire time: this server keeps a lock for " + service.SecondsText(most) + " seconds at most (--max-ttl)")
	}
	return max(time.Millisecond, left.Truncate(time.Millisecond)), nil
}

// Lifetimes that clients ask for are whole milliseconds. A hold without end, as its client sees it, is marked by a lifetime that is a
// nanosecond shorter.

func endless(most time.Duration) time.Duration { return most.Truncate(time.Millisecond) - 1 }

func isEndless(ttl time.Duration) bool { return ttl%time.Millisecond == time.Millisecond-1 }
