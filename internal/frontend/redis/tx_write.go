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
	if v.ttl > forever {
		v.ttl = 0
	}
	if isAuxKey(name) {
		if len(name)+len(v.text) > maxAuxKeyBytes {
			return errAuxKeyTooLong
		}
		t.keep(name, k)
		k.now = v
		return nil
	}
	if err := t.checkWritable(name, k); err != nil {
		return err
	}
	if _, err := t.newAcquire(name, v); err != nil {
		return err
	}
	t.keep(name, k)
	k.now, k.touched = v, true
	return nil
}

var errAuxKeyTooLong = errorReply("ERR this server keeps " + strconv.Itoa(maxAuxKeyBytes) + " bytes of such a key at most, with its name")

func (t *tx) remove(name string, k *key) error {
	if !isAuxKey(name) {
		if err := t.checkWritable(name, k); err != nil {
			return err
		}
	}
	t.keep(name, k)
	k.now = value{}
	return nil
}

// checkWritable refuses a client that may not change a key. Since everybody can read the values, they prove nothing here: a client needs the
// right to break locks to end or prolong the hold of a client with another token.
func (t *tx) checkWritable(name string, k *key) error {
	if k.foreign {
		return errForeign
	}
	if o := t.order(name, k, service.ActionBreak, ""); o != nil {
		return t.c.svc.RequireAudited(t.c.conn, acl.Break, o)
	}
	return t.c.svc.Require(t.c.conn.Caller(), acl.Lock, name)
}

// heldByOther reports whether another client holds the key, as far as the server can tell clients apart.
func (t *tx) heldByOther(k *key) bool {
	return k.before.exists && k.holder != t.c.svc.IdentityOf(t.c.conn.Caller())
}

// newAcquire returns the command that takes a key with this value.
func (t *tx) newAcquire(name string, v value) (*command.Acquire, error) {
	ttl, err := t.leaseTTL(v.ttl)
	if err != nil {
		return nil, err
	}
	a := &command.Acquire{Name: name, Key: service.NewKey(), Ttl: int64(ttl), Owner: t.c.owner(), Metadata: v.metadata()}
	err = t.c.svc.Check(t.c.conn, func(set *command.Settings) error {
		if len(a.Metadata) > int(set.GetMaxMetadata()) {
			return errorReply("ERR this server keeps values of " + strconv.Itoa(int(set.GetMaxMetadata())-len(hashPrefix)) + " bytes at most")
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return a, t.c.svc.CheckAcquire(t.c.conn, a)
}

// parseTTL returns the lifetime for a client that asks for left. 0 means without end, for which it gets the longest that the server grants.
func (t *tx) leaseTTL(ttl time.Duration) (time.Duration, error) {
	most, err := t.c.svc.MaxTTL(t.c.conn)
	if err != nil || ttl == 0 {
		return persistentTTL(most), err
	}
	if ttl > most {
		return 0, errorReply("ERR invalid expire time: this server keeps a lock for " + service.SecondsText(most) + " seconds at most (--max-ttl)")
	}
	return max(time.Millisecond, ttl.Truncate(time.Millisecond)), nil
}

// Lifetimes that clients ask for are whole milliseconds. A hold without end, as its client sees it, is marked by a lifetime that is a
// nanosecond shorter.

func persistentTTL(most time.Duration) time.Duration { return most.Truncate(time.Millisecond) - 1 }

func isPersistent(ttl time.Duration) bool { return ttl%time.Millisecond == time.Millisecond-1 }
