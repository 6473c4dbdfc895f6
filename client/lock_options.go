package client

import (
	"reflect"
	"slices"
	"time"
)

// An acquire option is declared in two places: a field of acquireBody (or of lockKind, if each lock
// of a request can have its own value), and the function that sets the field.

// acquireBody is the body of an acquire request.
type acquireBody struct {
	lockKind             // for a single lock
	Names    []namedLock `json:"names,omitempty"` // for all of several locks
	Any      []namedLock `json:"any,omitempty"`   // for Count locks of a pool
	Count    *int        `json:"count,omitempty"`

	TTL       seconds `json:"ttl,omitempty"`
	Wait      seconds `json:"wait,omitempty"`
	Poll      seconds `json:"poll,omitempty"`
	Key       string  `json:"key"`
	Session   string  `json:"session,omitempty"`
	Owner     string  `json:"owner,omitempty"`
	Metadata  string  `json:"metadata,omitempty"`
	LockDelay seconds `json:"lock_delay,omitempty"`
	HeadStart seconds `json:"head_start,omitempty"`
}

// lockKind says how one lock is used. The pointers distinguish an unset option from an invalid 0.
type lockKind struct {
	Mode  string   `json:"mode,omitempty"`
	Slots *int     `json:"slots,omitempty"`
	Take  *int     `json:"take,omitempty"`
	Per   *seconds `json:"per,omitempty"`
	Tree  bool     `json:"tree,omitempty"`
}

const modeShared = "shared"

// namedLock is one lock of a multi-lock or pool request.
type namedLock struct {
	Name string `json:"name"`
	lockKind
}

// lockOptions collects the options of one acquire.
type lockOptions struct {
	commonOptions
	body      acquireBody         // the options that are sent to the server as they are
	perLock   map[string]lockKind // overrides body.lockKind for individual locks
	wait      time.Duration       // negative: until the context ends
	try       bool                // a Try method was called without Wait
	pool      bool                // acquire some of the locks instead of all
	session   *Session
	candidate bool // see Candidate
	isJob     bool // a campaign of Lead, which logs an outage and tries again
	onPlace   func(Place)
	onOutage  func(why error, lasted time.Duration) // of a job; see request
	err       error                                 // an option was misused
}

type lockOption func(*lockOptions)

func (f lockOption) applyLock(o *lockOptions) { f(o) }

// Shared acquires the lock in shared (read) mode, alongside other shared holders.
func Shared() LockOption { return lockOption(func(o *lockOptions) { o.body.Mode = modeShared }) }

// Slots makes the lock a semaphore with n permits. The lease takes one permit, or as many as [Take]
// specifies. All clients must pass the same n, unless an operator has set a limit on the lock.
func Slots(n int) LockOption { return lockOption(func(o *lockOptions) { o.body.Slots = &n }) }

// Take sets the weight of the request: it acquires n permits at once instead of one. [Slots] is not
// needed if an operator has set a limit on the lock. Lighter requests do not overtake heavier ones.
func Take(n int) LockOption { return lockOption(func(o *lockOptions) { o.body.Take = &n }) }

// Per makes the lock a sliding-window rate limit: no window of length d grants more than [Slots]
// permits. A permit becomes available again d after it was granted, regardless of the release.
func Per(d time.Duration) LockOption {
	return lockOption(func(o *lockOptions) { o.body.Per = new(inSeconds(d)) })
}

// Tree acquires a subtree lock, which also covers every longer name that starts with its name. The
// name must end with "/". A subtree lock can be [Shared], but has no permits and cannot be part of
// a pool.
func Tree() LockOption { return lockOption(func(o *lockOptions) { o.body.Tree = true }) }

// For gives one lock of a multi-lock or pool request its own [Shared], [Tree], [Slots], [Take] and
// [Per] options. For that lock they replace the request-wide ones, which apply to every other lock.
//
//	c.LockAll(ctx, []string{"requests", "tokens"}, client.For("tokens", client.Take(2000)))
func For(name string, options ...LockOption) LockOption {
	return forEach([]string{name}, options...)
}

// SharedFor is [For] with [Shared], for each of the named locks.
func SharedFor(names ...string) LockOption { return forEach(names, Shared()) }

// SlotsFor is [For] with [Slots], for each of the named locks.
func SlotsFor(n int, names ...string) LockOption { return forEach(names, Slots(n)) }

// TakeFor is [For] with [Take] and [Slots], for each of the named locks.
func TakeFor(n, slots int, names ...string) LockOption {
	return forEach(names, Take(n), Slots(slots))
}

func forEach(names []string, options ...LockOption) LockOption {
	return lockOption(func(opts *lockOptions) {
		var own lockOptions
		for _, option := range options {
			option.applyLock(&own)
		}

		// Whatever is left without the lockKind is an option that applies only to a whole request.
		kind := own.body.lockKind
		own.body.lockKind = lockKind{}
		if !reflect.ValueOf(own).IsZero() {
			opts.err = reject("For(%s) accepts only Shared, Tree, Slots, Take and Per", quoteNames(names))
		}

		if opts.perLock == nil {
			opts.perLock = map[string]lockKind{}
		}
		for _, name := range names {
			opts.perLock[name] = kind
		}
	})
}

// Count sets how many locks of the pool [Client.LockAny] acquires, atomically and as one lease.
func Count(n int) LockOption { return lockOption(func(o *lockOptions) { o.body.Count = &n }) }

// InSession acquires the lock in a session: it is renewed with the session and lost with it.
// [Session.Lock] is a shorthand.
func InSession(s *Session) LockOption { return lockOption(func(o *lockOptions) { o.session = s }) }

// LockDelay keeps the lock unavailable for d if the lease expires or is broken, so that a holder
// that notices late has time to stop. It does not apply after a release. The maximum is one hour.
func LockDelay(d time.Duration) LockOption {
	return lockOption(func(o *lockOptions) { o.body.LockDelay = inSeconds(d) })
}

// HeadStart gives the request priority: it is queued as if it had arrived d earlier. It does not
// preempt a holder, or overtake a client that has waited longer than d. The maximum is ten years.
func HeadStart(d time.Duration) LockOption {
	return lockOption(func(o *lockOptions) { o.body.HeadStart = inSeconds(d) })
}

// OnPlace calls f each time the server reports the waiter's queue position: first after about a
// second, then less often. f must not block.
func OnPlace(f func(Place)) LockOption { return lockOption(func(o *lockOptions) { o.onPlace = f }) }

// Place is the queue position of a waiting acquire.
type Place struct {
	Position     int           // 1 is next
	QueueLength  int           // number of waiters
	ExpectedWait time.Duration // estimated from earlier leases; 0 if there is no estimate
	BlockedBy    *Blocker      // what the request waits for because of a subtree lock, if anything
}

// kindOf returns the options that apply to the named lock.
func (o *lockOptions) kindOf(name string) lockKind {
	if kind, ok := o.perLock[name]; ok {
		return kind
	}
	return o.body.lockKind
}

// check rejects requests that no server would accept.
func (o *lockOptions) check(names []string) error {
	switch count := o.body.Count; {
	case o.err != nil:
		return o.err
	case o.onState != nil && !o.isJob:
		return errOnStateWithoutJob
	case len(names) == 0:
		return reject("the list of lock names is empty")
	case o.session != nil && o.ttl > 0:
		return reject("a lock in a session has the session's TTL; remove the TTL option")
	case o.session != nil && o.maxHold > 0:
		return reject("MaxHold cannot end a lease in a session; pass it to Open")
	case count != nil && !o.pool:
		return reject("Count applies only to LockAny and TryLockAny")
	case count != nil && (*count < 1 || *count > len(names)):
		return reject("count must be between 1 and the pool size of %d, got %d", len(names), *count)
	}

	for name := range o.perLock {
		if !slices.Contains(names, name) {
			return reject("there are options for lock %.80q, which is not part of the request", name)
		}
	}

	for _, name := range names {
		if err := checkName(name); err != nil {
			return err
		}
		if err := o.kindOf(name).check(name); err != nil {
			return err
		}
	}
	return o.commonOptions.check()
}

func (k lockKind) check(name string) error {
	switch {
	case k.Slots != nil && *k.Slots < 1:
		return reject("slots of %q must be at least 1, got %d", name, *k.Slots)
	case k.Slots != nil && k.Mode == modeShared:
		return reject("%q cannot be both a semaphore and a shared lock", name)
	case k.Take != nil && *k.Take < 1:
		return reject("take of %q must be at least 1, got %d", name, *k.Take)
	case k.Take != nil && k.Slots != nil && *k.Take > *k.Slots:
		return reject("cannot take %d permits of %q, which has %d slots", *k.Take, name, *k.Slots)
	case k.Per != nil && *k.Per < inSeconds(time.Millisecond):
		return reject("per of %q must be at least 1ms, got %gs", name, *k.Per)
	case k.Per != nil && k.Slots == nil:
		return reject("per of %q requires slots", name)
	}
	return nil
}
