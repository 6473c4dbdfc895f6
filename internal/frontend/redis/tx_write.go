package redis

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// Writes are buffered in the transaction. They check permissions and arguments immediately, so that
// an error belongs to the command that caused it rather than to the commit.

var errAuxKeyTooLong = errorReply("ERR the name and value of this key exceed the limit of " +
	strconv.Itoa(maxAuxKeyBytes) + " bytes")

// put sets a key.
func (t *tx) put(name string, key *key, v value) error {
	v.exists = true
	if v.ttl > forever {
		v.ttl = 0
	}

	switch {
	case strings.HasPrefix(name, tokenKeyPrefix):
		return errorReply("UNSUPPORTED this key shows the fencing token of a lock, and cannot be set")
	case isAuxKey(name) && v.hash:
		return errDataCommand("HINCRBY")
	case isSignal(name) && !v.list:
		return errorReply("UNSUPPORTED keys that start with " + signalPrefix + " or " + walrusSignalPrefix +
			" are signal lists, and cannot be locks")
	case isMarker(name) && len(v.text) > locktable.MaxMarkerValue:
		return errMarkerTooLong
	case isAuxKey(name):
		if len(name)+len(v.text) > maxAuxKeyBytes {
			return errAuxKeyTooLong
		}
		if err := t.c.checkSignalWritable(name); err != nil {
			return err
		}
	default:
		if err := t.checkWritable(name, key); err != nil {
			return err
		}
		if _, err := t.newAcquire(name, v); err != nil {
			return err
		}
	}

	t.saveUndo(name, key)
	key.now = v
	key.renewed = true
	key.written = true
	return nil
}

// remove deletes a key.
func (t *tx) remove(name string, key *key) error {
	if isMarker(name) && t.scripted && key.before.exists {
		return errMarkerDeleted
	}
	if err := t.c.checkSignalWritable(name); err != nil {
		return err
	}
	if !isAuxKey(name) {
		if err := t.checkWritable(name, key); err != nil {
			return err
		}
	}

	t.saveUndo(name, key)
	key.now, key.written = value{}, key.written || key.now.exists
	return nil
}

// runAtomically runs one command of a script or a MULTI block. If the command fails, its writes are
// rolled back.
func (t *tx) runAtomically(cmd spec, args []string) (any, error) {
	outer := t.undo // not nil for a command of a script within MULTI
	t.undo = make(map[string]key)
	reply, err := cmd.run(t, args)
	undo := t.undo
	t.undo = outer

	for name, old := range undo {
		if current := t.keys[name]; err != nil {
			current.now = old.now
			current.renewed = old.renewed
			current.written = old.written
		} else {
			t.saveUndo(name, &old)
		}
	}
	return reply, err
}

// inScriptOrMulti reports whether the current command is part of a script or a MULTI block.
func (t *tx) inScriptOrMulti() bool { return t.undo != nil }

// saveUndo records the state of a key before the current command first changes it.
func (t *tx) saveUndo(name string, key *key) {
	if _, saved := t.undo[name]; t.inScriptOrMulti() && !saved {
		t.undo[name] = *key
	}
}

// checkWritable returns an error unless the client may change the key. Knowing the value is not
// enough, since anyone can read it: changing the lease of another identity requires the break
// permission.
func (t *tx) checkWritable(name string, key *key) error {
	if key.foreign {
		return errForeign
	}
	if event := t.auditEvent(name, key, service.ActionBreak, ""); event != nil {
		return t.c.svc.RequireAudited(t.c.conn, acl.Break, event)
	}
	return t.c.svc.Require(t.c.conn.Caller(), acl.Lock, name)
}

// heldByOther reports whether the key is held under another identity than the client's.
func (t *tx) heldByOther(key *key) bool { return key.before.exists && key.holder != t.c.identity() }

// The reasons that the audit log and the lease history give for changing another identity's lease.
const (
	reasonDeleted  = "the key was deleted"
	reasonReplaced = "the key was set to another value"
	reasonRenewed  = "the TTL of the key was set"
)

// auditEvent returns the audit event for changing a key of another identity, and otherwise nil.
func (t *tx) auditEvent(name string, key *key, action, reason string) *service.AuditEvent {
	if !t.heldByOther(key) {
		return nil
	}
	detail := "tokens up to " + strconv.FormatUint(key.token, 10)
	return &service.AuditEvent{Action: action, Name: name, Detail: detail, Owner: t.c.owner(), Reason: reason}
}

// renewalEvent is auditEvent for a renewal.
func (t *tx) renewalEvent(name string, key *key, ttl time.Duration) *service.AuditEvent {
	event := t.auditEvent(name, key, service.ActionRenew, reasonRenewed)
	if event != nil {
		event.Detail = "for " + service.SecondsText(ttl.Round(time.Millisecond)) + " seconds"
	}
	return event
}

// newAcquire returns the command that acquires a key with the value v.
func (t *tx) newAcquire(name string, v value) (*command.Acquire, error) {
	ttl, err := t.leaseTTL(v.ttl)
	if err != nil {
		return nil, err
	}

	acquire := &command.Acquire{
		Name:     name,
		Key:      service.NewKey(),
		Ttl:      int64(ttl),
		Owner:    t.c.owner(),
		Metadata: v.metadata(),
	}
	err = t.c.svc.Check(t.c.conn, func(settings *command.Settings) error {
		if limit := int(settings.GetMaxMetadata()); len(acquire.Metadata) > limit {
			return errorReply(fmt.Sprintf(
				"ERR value is too long: it takes %d bytes of lock metadata, and the limit is %d",
				len(acquire.Metadata), limit))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return acquire, t.c.svc.CheckAcquire(t.c.conn, acquire)
}

// leaseTTL converts a key's TTL into that of its lease. A persistent key gets the longest TTL that
// the server allows.
func (t *tx) leaseTTL(ttl time.Duration) (time.Duration, error) {
	limit, err := t.c.svc.MaxTTL(t.c.conn)
	if err != nil || ttl == 0 {
		return persistentTTL(limit), err
	}

	if ttl > limit {
		// phpredis turns ERR into the return value false, which its callers take for a held lock.
		t.c.frontend.ttlWarning.Do(func() {
			t.c.frontend.log.Warn("rejected a Redis command whose TTL exceeds --max-ttl",
				"ttl", ttl.String(), "max_ttl", limit.String(), "from", t.c.conn.RemoteAddr().String())
		})
		return 0, errorReply("ERR invalid expire time: " + service.SecondsText(ttl) +
			" seconds exceeds the server's limit of " +
			service.SecondsText(limit) + " seconds (--max-ttl)")
	}
	return max(time.Millisecond, ttl.Truncate(time.Millisecond)), nil
}

// persistentTTL returns the TTL that marks the lease of a persistent key. Clients ask for whole
// milliseconds, and this is one nanosecond less.
func persistentTTL(limit time.Duration) time.Duration { return limit.Truncate(time.Millisecond) - 1 }

func isPersistent(ttl time.Duration) bool { return ttl%time.Millisecond == time.Millisecond-1 }
