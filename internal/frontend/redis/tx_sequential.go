package redis

import (
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// plan lists the keys of a transaction by the kind of change, each list sorted by name.
type plan struct {
	take    []string // free keys to acquire
	count   []string // hashes whose count goes up by one
	replace []string // held keys that get another value
	renew   []string
	leave   []string // hashes whose count goes down by one
	end     []string
}

func (t *tx) plan() (p plan, err error) {
	for _, name := range slices.Sorted(maps.Keys(t.keys)) {
		k := t.keys[name]
		if isAuxKey(name) {
			continue
		}
		if err = p.add(name, k); err != nil {
			return p, err
		}
	}
	if len(p.take)+len(p.count)+len(p.replace) > maxKeys {
		return p, errTooMany
	}
	return p, t.checkGroups(&p)
}

var errTooMany = errorReply("ERR this server takes " + strconv.Itoa(maxKeys) + " keys at once at most")

func (p *plan) add(name string, k *key) error {
	was, is := k.before, k.now
	switch {
	case !was.exists && !is.exists:
		return nil
	case !is.exists:
		p.end = append(p.end, name)
		return nil
	case !was.exists && !is.hash:
		p.take = append(p.take, name)
		return nil
	case was.exists && (was.text != is.text || was.hash != is.hash):
		if is.hash || was.count > 1 {
			return errRehash
		}
		p.replace = append(p.replace, name)
		return nil
	case was.exists && k.touched:
		p.renew = append(p.renew, name)
	}
	switch is.count {
	case was.count:
	case was.count + 1:
		p.count = append(p.count, name)
	case was.count - 1:
		if !was.exists {
			return errCount
		}
		p.leave = append(p.leave, name)
	default:
		return errCount
	}
	return nil
}

var (
	errCount  = errorReply("ERR this server counts by one only, and not below one")
	errRehash = errorReply("ERR somebody else holds this lock; delete the key first, with a command of its own")
	errGroup  = errorReply("ERR this key was taken together with others; delete all of them at once")
)

// checkGroups rejects changes to only some of the keys that an older server acquired as one
// multi-lock.
func (t *tx) checkGroups(p *plan) error {
	for _, name := range slices.Concat(p.end, p.replace) {
		k := t.keys[name]
		if k.group < 2 {
			continue
		}
		together := 0
		for _, other := range p.end {
			if t.keys[other].lock == k.lock {
				together++
			}
		}
		if together < k.group {
			return errGroup
		}
	}
	return nil
}

// commit applies the changes. errChanged means that nothing was changed and that the command should
// run again.
func (t *tx) commit() error {
	p, err := t.plan()
	if err != nil {
		return err
	}
	// Do what can be undone first, then what can be repeated.
	err = t.acquireAll(&p)
	// only keys that were free can be rolled back; a replaced lease is gone for good
	free := len(t.grants)
	renew := func() error { return t.each(p.renew, t.renew) }
	if err == nil && len(p.replace) == 0 {
		err = renew()
	}
	for i, name := range p.replace {
		if err != nil {
			break
		}
		if err = t.replace(name, t.keys[name], renew); err != nil && i > 0 {
			return partly(name, err)
		}
		renew = func() error { return nil }
	}
	if err != nil {
		t.undo(free)
		return err
	}
	last := slices.Concat(p.leave, p.end)
	if err = t.each(last, t.end); err == errChanged && (len(last) > 1 || len(t.grants)+len(p.renew) > 0) {
		err = nil // some leases had ended, which could equally have happened after the command
	}
	if err != nil {
		t.undo(free) // the client is not told of these grants
	}
	t.writeAuxKeys(err)
	return err
}

// partly returns the error for a key that could not be set after other keys had been replaced,
// which cannot be rolled back.
func partly(name string, err error) error {
	switch err {
	case apierr.ErrGone:
		return err
	case errChanged:
		err = errorReply("BUSY another client has changed a key at the same moment.")
	}
	return toErrorReply(err) + errorReply(" So the key '"+name+"' was not set, but some of the others were.")
}

// each calls do for the keys concurrently, because Redisson renews up to a hundred locks in one
// command. It returns errChanged only if there is no other error.
func (t *tx) each(names []string, do func(name string, k *key) error) (err error) {
	if len(names) == 1 {
		return do(names[0], t.keys[names[0]])
	}
	errs := make([]error, len(names))
	for first := 0; first < len(names); first += maxAtOnce {
		var some sync.WaitGroup
		for i := first; i < min(first+maxAtOnce, len(names)); i++ {
			some.Go(func() { errs[i] = do(names[i], t.keys[names[i]]) })
		}
		some.Wait()
	}
	for _, e := range errs {
		if err == nil || err == errChanged && e != nil {
			err = e
		}
	}
	return err
}

func (t *tx) writeAuxKeys(err error) {
	if err != nil {
		return
	}
	for name, k := range t.keys {
		if isAuxKey(name) && k.now != k.before {
			t.c.frontend.auxKeys.write(name, k.now)
		}
	}
}

// acquireAll acquires the keys that were free in the order of their names, so that one of several
// clients with overlapping keys gets them all.
func (t *tx) acquireAll(p *plan) error {
	for _, name := range p.take {
		a, err := t.newAcquire(name, t.keys[name].now)
		if err == nil {
			err = t.acquire(a)
		}
		if err != nil {
			return err
		}
	}
	for _, name := range p.count {
		if err := t.count(name, t.keys[name]); err != nil {
			return err
		}
	}
	return nil
}

func (t *tx) acquire(a *command.Acquire) error {
	out, err := t.c.svc.Acquire(t.c.conn, a, grantPolicy)
	if h := out.Holder; out.Code == locktable.Held && h != nil && h.Holders == 0 && apierr.BlockedFor(&out) == 0 {
		return errInDemand
	}
	if err = changed(&out, err, locktable.Granted); err == nil {
		t.granted(a, &out)
	}
	return err
}

var errInDemand = errorReply("BUSY others wait for this key together with one that is held; try again")

func (t *tx) granted(a *command.Acquire, out *locktable.Outcome) {
	t.grants = append(t.grants, a)
	t.keys[a.Name].token = out.Token
}

var grantPolicy = service.Policy{NewKey: true}

// undo revokes the first n grants.
func (t *tx) undo(n int) {
	for _, a := range t.grants[:n] {
		t.c.svc.Revoke(t.c.conn, a)
	}
	t.grants = t.grants[n:]
}

// count acquires the lock of a hash once more. The first acquire opens the hash's session.
func (t *tx) count(name string, k *key) error {
	a, err := t.newAcquire(name, k.now)
	if err != nil {
		return err
	}
	a.Session = k.session
	if !k.before.exists {
		a.Session = service.NewKey()
		out, err := t.c.svc.Do(t.c.conn, command.FromOpenSession(&command.OpenSession{Id: a.Session, Ttl: a.Ttl}))
		if err == nil && out.Code != locktable.Opened {
			err = apierr.FromOutcome(&out)
		}
		if err != nil {
			return err
		}
	}
	a.Ttl = 0
	err = t.acquire(a)
	if err != nil && !k.before.exists {
		// on failure, the session expires
		_, _ = t.c.svc.Do(t.c.conn, command.FromEndSession(&command.EndSession{Id: a.Session}))
	}
	return err
}

// renew resets the key's TTL.
func (t *tx) renew(name string, k *key) error {
	ttl, err := t.leaseTTL(k.now.ttl)
	if err != nil {
		return err
	}
	r := &command.Renew{Name: name, Key: k.lock, Ttl: int64(ttl)}
	var out locktable.Outcome
	if o := t.order(name, k, service.ActionRenew, "the lifetime of the key was set"); o != nil {
		o.Detail = "for " + service.SecondsText(ttl.Round(time.Millisecond)) + " seconds"
		out, err = t.c.svc.RenewOther(t.c.conn, r, o)
	} else {
		out, err = t.c.svc.Do(t.c.conn, command.FromRenew(r))
	}
	return changed(&out, err, locktable.Renewed)
}

// order returns the audit event for changing a key that another client holds, and nil for any other
// key.
func (t *tx) order(name string, k *key, action, reason string) *service.AuditEvent {
	if !t.heldByOther(k) {
		return nil
	}
	return &service.AuditEvent{Action: action, Name: name, Detail: "tokens up to " + strconv.FormatUint(k.token, 10), Owner: t.c.owner(), Reason: reason}
}

// replace makes this client the holder of a key in one step: no waiter acquires the key in between,
// and if the new value is rejected, the old one stays. The new value gets its own fencing token, so
// that the old holder is fenced off.
//
// The client first joins the queue, which fails if a limit is reached. Then first performs whatever
// else must succeed before the holder loses the key, and the lock is handed over.
func (t *tx) replace(name string, k *key, first func() error) error {
	a, err := t.newAcquire(name, k.now)
	if err != nil {
		return err
	}
	successor := t.c.successor()
	a.Wait, a.Owner = int64(replaceWait), successor
	handed := errChanged // until the holder has been replaced
	out, err := t.c.svc.Acquire(t.c.conn, a, service.Policy{NewKey: true, Placed: func() {
		if handed = first(); handed == nil {
			h := &command.HandOver{Name: name, Key: k.lock, To: successor}
			out, err := t.c.svc.HandOver(t.c.conn, h, t.order(name, k, service.ActionBreak, "the key was set to another value"))
			handed = changed(&out, err, locktable.Released)
		}
		if handed != nil {
			// leave the queue
			_, _ = t.c.svc.Do(t.c.conn, command.FromRelease(&command.Release{Name: name, Key: a.Key}))
		}
	}})
	err = changed(&out, err, locktable.Granted)
	switch {
	case handed != nil && err == nil: // the key had become free, so nothing was replaced
		t.c.svc.Revoke(t.c.conn, a)
		return handed
	case handed != nil && handed != errChanged:
		return handed
	case err != nil:
		return err
	}
	t.granted(a, &out)
	if k.session != "" {
		// on failure, the session expires
		_, _ = t.c.svc.Do(t.c.conn, command.FromEndSession(&command.EndSession{Id: k.session}))
	}
	return nil
}

// end releases a key, or decrements the count of a hash.
func (t *tx) end(name string, k *key) error {
	cmd, want := command.FromRelease(&command.Release{Name: name, Key: k.lock}), locktable.Released
	switch {
	case t.heldByOther(k):
		cmd = command.FromBreak(&command.Break{Name: name, UpToToken: k.token, Owner: t.c.owner(), Reason: "the key was deleted"})
	case k.before.hash && !k.now.exists:
		cmd, want = command.FromEndSession(&command.EndSession{Id: k.session}), locktable.Ended
	}
	out, err := t.c.svc.Do(t.c.conn, cmd)
	return changed(&out, err, want)
}

// changed converts any outcome other than want into an error.
func changed(out *locktable.Outcome, err error, want locktable.Code) error {
	switch out.Code {
	case want:
		return err
	case locktable.Held, locktable.Cancelled, locktable.NotHeld, locktable.KeySpent, locktable.NoSession, locktable.NoSuccessor, locktable.Broken:
		if err == nil {
			return errChanged
		}
	}
	if err == nil {
		err = apierr.FromOutcome(out)
	}
	return err
}
