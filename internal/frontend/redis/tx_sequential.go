package redis

import (
	"cmp"
	"slices"
	"sync"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// A sequential commit applies a transaction's writes with one command each. It is used where a Txn
// command is impossible: during a rolling upgrade to locktable.TxnLevel, for FLUSHALL, and for more
// than locktable.MaxTxnLocks keys.
//
// Each write still applies only to the lease that was read, so mutual exclusion holds. But the
// commit is not isolated: keys that were only read are not checked, and other clients can see it
// half done.

var grantPolicy = service.Policy{NewKey: true}

// commitSequentially first does what can be rolled back, then what can be repeated, and releases
// last.
func (t *tx) commitSequentially(writes []write) error {
	var acquires, replaces, renews, releases []write
	for _, w := range writes {
		switch {
		case w.replaces():
			replaces = append(replaces, w)
		case w.acquire:
			acquires = append(acquires, w)
		case w.release > 0:
			releases = append(releases, w)
		}
		if w.renew {
			renews = append(renews, w)
		}
	}
	// Acquiring in the order of names lets one of several clients with overlapping keys get them
	// all.
	for _, w := range acquires {
		if err := t.acquire(w); err != nil {
			return t.revoke(len(t.grants), err)
		}
	}
	revocable := len(t.grants) // a replaced lease cannot be restored
	renew := sync.OnceValue(func() error { return concurrently(renews, t.renew) })
	for i, w := range replaces {
		if err := t.replace(w, renew); err != nil && i > 0 {
			return partialError(w.name, err)
		} else if err != nil {
			return t.revoke(revocable, err)
		}
	}
	if err := renew(); err != nil {
		return t.revoke(revocable, err)
	}
	err := concurrently(releases, t.release)
	if err == nil || err == errConflict && len(releases)+len(t.grants)+len(renews) > 1 {
		return nil // a lease that had ended could equally have ended just after the commit
	}
	return t.revoke(revocable, err)
}

// revoke rolls back the first n grants, of which the client will not be told, and returns err.
func (t *tx) revoke(n int, err error) error {
	for _, a := range t.grants[:n] {
		t.c.svc.Revoke(t.c.conn, a)
	}
	t.grants = t.grants[n:]
	return err
}

// partialError is the error for a key that could not be set after other keys had been replaced.
func partialError(name string, err error) error {
	switch err {
	case apierr.ErrGone:
		return err
	case errConflict:
		err = errorReply("BUSY another client changed a key concurrently.")
	}
	return toErrorReply(err) + errorReply(" The key '"+name+"' was not set, but some of the others were.")
}

// concurrently applies writes in parallel, because Redisson renews up to a hundred locks in one
// command. It returns errConflict only if there is no other error.
func concurrently(writes []write, apply func(write) error) (err error) {
	for chunk := range slices.Chunk(writes, maxConcurrent) {
		var wg sync.WaitGroup
		errs := make([]error, len(chunk))
		for i, w := range chunk {
			wg.Go(func() { errs[i] = apply(w) })
		}
		wg.Wait()
		for _, e := range errs {
			if err == nil || err == errConflict && e != nil {
				err = e
			}
		}
	}
	return err
}

// do applies a command whose outcome should be want.
func (t *tx) do(cmd *command.Command, want locktable.Code) error {
	out, err := t.c.svc.Do(t.c.conn, cmd)
	return outcomeError(&out, err, want)
}

// endSession ends a hash's session. If that fails, the session expires.
func (t *tx) endSession(id string) error {
	return t.do(command.FromEndSession(&command.EndSession{Id: id}), locktable.Ended)
}

// acquire acquires a free key, or increments the count of a hash. A new hash opens a session.
func (t *tx) acquire(w write) error {
	a, err := t.newAcquire(w.name, w.key.now)
	if err != nil {
		return err
	}
	opens := w.key.now.hash && w.newLease()
	if a.Session = w.key.session; opens {
		a.Session = service.NewKey()
		if err := t.do(command.FromOpenSession(&command.OpenSession{Id: a.Session, Ttl: a.Ttl}), locktable.Opened); err != nil {
			return err
		}
	}
	if a.Session != "" {
		a.Ttl = 0
	}
	out, err := t.c.svc.Acquire(t.c.conn, a, grantPolicy)
	if err = outcomeError(&out, err, locktable.Granted); err == nil {
		t.grants, w.key.token = append(t.grants, a), out.Token
	} else if opens {
		_ = t.endSession(a.Session)
	}
	return err
}

func (t *tx) renew(w write) error {
	ttl, err := t.leaseTTL(w.key.now.ttl)
	if err != nil {
		return err
	}
	r := &command.Renew{Name: w.name, Key: w.key.lockKey, Ttl: int64(ttl)}
	if event := t.renewalEvent(w.name, w.key, ttl); event != nil {
		out, err := t.c.svc.RenewOther(t.c.conn, r, event)
		return outcomeError(&out, err, locktable.Renewed)
	}
	return t.do(command.FromRenew(r), locktable.Renewed)
}

// replace passes a key to a new value, without letting a waiter acquire it in between. The client
// first joins the queue, which fails if a limit is reached. Then prepare does whatever else must
// succeed before the holder loses the key, and the lock is handed over.
func (t *tx) replace(w write, prepare func() error) error {
	c, k := t.c, w.key
	a, err := t.newAcquire(w.name, k.now)
	if err != nil {
		return err
	}
	// The address makes the owner unique in the queue.
	successor := cmp.Or(c.owner(), "client") + " at " + c.conn.RemoteAddr().String()
	a.Wait, a.Owner = int64(handOverWait), successor
	handOverErr := errConflict // until the lock has been handed over
	out, err := c.svc.Acquire(c.conn, a, service.Policy{NewKey: true, Placed: func() {
		if handOverErr = prepare(); handOverErr == nil {
			h := &command.HandOver{Name: w.name, Key: k.lockKey, To: successor}
			out, err := c.svc.HandOver(c.conn, h, t.auditEvent(w.name, k, service.ActionBreak, reasonReplaced))
			handOverErr = outcomeError(&out, err, locktable.Released)
		}
		if handOverErr != nil { // leave the queue
			_ = t.do(command.FromRelease(&command.Release{Name: w.name, Key: a.Key}), locktable.Released)
		}
	}})
	switch err = outcomeError(&out, err, locktable.Granted); {
	case handOverErr != nil && err == nil: // the key had become free, so nothing was replaced
		c.svc.Revoke(c.conn, a)
		return handOverErr
	case handOverErr != nil && handOverErr != errConflict:
		return handOverErr
	case err != nil:
		return err
	}
	t.grants, k.token = append(t.grants, a), out.Token
	if k.session != "" {
		_ = t.endSession(k.session)
	}
	return nil
}

// release deletes a key, or decrements the count of a hash.
func (t *tx) release(w write) error {
	k := w.key
	switch {
	case t.heldByOther(k):
		b := &command.Break{Name: w.name, UpToToken: k.token, Owner: t.c.owner(), Reason: reasonDeleted}
		return t.do(command.FromBreak(b), locktable.Released)
	case k.before.hash && !k.now.exists:
		return t.endSession(k.session)
	}
	return t.do(command.FromRelease(&command.Release{Name: w.name, Key: k.lockKey}), locktable.Released)
}
