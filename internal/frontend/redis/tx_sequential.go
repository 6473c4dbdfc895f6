package redis

import (
	"cmp"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// A sequential commit applies a transaction's writes with one command each. It is used during a
// rolling upgrade to command.VersionTxn. It is also used for FLUSHALL and for more than
// locktable.MaxTxnLocks keys, unless the transaction sets a key or has a script.
//
// Each write still applies only to the lease that was read, so mutual exclusion holds. But the
// commit is not isolated: keys that were only read are not checked, and other clients can see it
// half done. It is not rolled back either, because a client may have read a key that it has set.

// commitSequentially first sets keys, which is most likely to fail, then renews, and releases last.
func (t *tx) commitSequentially(writes []write) error {
	var renews, releases []write
	set := 0
	// Acquiring in the order of names lets one of several clients with overlapping keys get them
	// all.
	for _, w := range writes {
		if w.renew {
			renews = append(renews, w)
		}
		if !w.acquire {
			if w.release > 0 {
				releases = append(releases, w)
			}
			continue
		}
		apply := t.acquire
		if w.replaces() {
			apply = t.replace
		}
		if err := apply(w); err != nil {
			return partialError(err, set, "The command stopped at the key '"+w.name+"', after it had set others.")
		}
		set++
	}
	err := concurrently(renews, t.renew)
	if err == nil {
		err = concurrently(releases, t.release)
		if err == errConflict && len(releases)+set+len(renews) > 1 {
			return nil // a lease that had ended could equally have ended just after the commit
		}
	}
	return partialError(err, set, "The new keys were set, but not all other changes were made.")
}

// partialError adds an explanation to err if some keys have been set. The transaction must then not
// run again.
func partialError(err error, set int, explanation string) error {
	switch {
	case err == nil || set == 0 || err == apierr.ErrGone:
		return err
	case err == errConflict:
		err = errorReply("BUSY another client changed a key concurrently.")
	}
	return toErrorReply(err) + errorReply(" "+explanation)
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

// propose applies an acquire without waiting for its queue. Its grant is never revoked.
func (t *tx) propose(a *command.Acquire) (locktable.Outcome, error) {
	batch := []service.Proposal{{Command: command.FromAcquire(a)}}
	t.c.svc.DoAll(t.c.conn, batch)
	return batch[0].Outcome, batch[0].Err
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
	out, err := t.propose(a)
	if opens && err == nil && out.Code != locktable.Granted {
		_ = t.endSession(a.Session)
	}
	w.key.token = out.Token
	return outcomeError(&out, err, locktable.Granted)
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
// first joins the queue, which fails if a limit is reached, and then the lock is handed over.
func (t *tx) replace(w write) error {
	c, k := t.c, w.key
	a, err := t.newAcquire(w.name, k.now)
	if err != nil {
		return err
	}
	// The address makes the owner unique in the queue.
	successor := cmp.Or(c.owner(), "client") + " at " + c.conn.RemoteAddr().String()
	a.Owner = successor
	queued := proto.CloneOf(a)
	queued.Wait = int64(handOverWait)
	out, err := t.propose(queued)
	if err == nil && out.Code == locktable.Waiting {
		h := &command.HandOver{Name: w.name, Key: k.lockKey, To: successor}
		handedOver, handOverErr := c.svc.HandOver(c.conn, h, t.auditEvent(w.name, k, service.ActionBreak, reasonReplaced))
		// A retry that does not wait returns the grant, or else leaves the queue.
		if out, err = t.propose(a); err == nil && out.Code != locktable.Granted {
			return cmp.Or(outcomeError(&handedOver, handOverErr, locktable.Released), errConflict)
		}
	}
	if err := outcomeError(&out, err, locktable.Granted); err != nil {
		return err
	}
	if k.token = out.Token; k.session != "" {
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
