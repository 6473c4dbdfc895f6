package redis

import (
	"maps"
	"slices"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// This file extends pollers.go to the general path. There, a client that polls a lock would starve
// too, but any script or MULTI block may be an acquire, and nothing says which keys it is after.
//
// A trial finds out. If a command has found a key taken, it runs again as if the taken keys were
// absent. The taken keys that it then sets are those that the client wants. A trial is never
// committed.
//
// For example, a client polls with "MSETNX a 1 b 1", while a has a holder and a queue:
//
//  1. The command finds a taken, and its reply is 0.
//  2. The trial finds both keys absent and sets them, so the client wants a.
//  3. The client waits in the queue of a for a reservation, for 50 ms on its first attempt.
//  4. If it gets one, the command runs again, finds a absent, and commits with the reply 1.
//     Otherwise the first run is committed, and the client gets its 0.

// isTaken reports whether the key is contended, and held by a lease that the command has not changed.
func (k *key) isTaken() bool { return k.contended && k.before.exists && !k.written }

// forTrial returns a copy of the key as a trial finds it: absent if it is taken, and otherwise as
// it was read.
func (k *key) forTrial() *key {
	if k.isTaken() {
		return &key{wasTaken: true, replaceable: k.replaceable}
	}

	unchanged := *k
	unchanged.now = k.before
	unchanged.renewed = false
	unchanged.written = false
	return &unchanged
}

// trial is the result of running a command as if its taken keys were absent.
type trial struct {
	keys   map[string]*key // all the keys that it has used, with its writes
	wanted []string        // the taken keys that it has set, sorted; never empty
	reply  any
}

// runTrial runs the trial of a command that t has just run. It returns nil if the command is not
// polling, or may not wait.
func (t *tx) runTrial(cmd spec, args []string) *trial {
	// A watched key would change while the client waits for it.
	if !t.hasTakenKey() || len(t.c.multi.watched) > 0 {
		return nil
	}

	trialTx := newTx(t.c)
	trialTx.trialOf = t                 // makes tx.key pass each key through forTrial
	trialTx.scriptStart = t.scriptStart // both runs share one time limit
	reply, err := cmd.run(trialTx, args)
	if err != nil {
		return nil
	}

	var wanted []string
	for _, name := range slices.Sorted(maps.Keys(trialTx.keys)) {
		if key := trialTx.keys[name]; key.wasTaken && key.now.exists {
			wanted = append(wanted, name)
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	return &trial{keys: trialTx.keys, wanted: wanted, reply: reply}
}

func (t *tx) hasTakenKey() bool {
	for _, key := range t.keys {
		if key.isTaken() {
			return true
		}
	}
	return false
}

// pollKeys waits briefly for the keys that the trial wants, and returns the command's reply. Unless
// it gets all of them, it commits the first run, t, whose reply is rejection.
func (t *tx) pollKeys(cmd spec, args []string, tried *trial, rejection any) (any, error) {
	setsOnlyOneString := len(tried.keys) == 1 && !tried.keys[tried.wanted[0]].now.hash
	if setsOnlyOneString {
		return t.pollOneKey(tried, rejection)
	}
	return t.reserveAndRunAgain(cmd, args, tried, rejection)
}

// pollOneKey is pollKeys for a command that uses one key, and sets it to a string. The grant is all
// that such a command does, so it need not run again: the trial already has its reply.
func (t *tx) pollOneKey(tried *trial, rejection any) (any, error) {
	name := tried.wanted[0]
	key := tried.keys[name]
	acquire, err := t.newAcquire(name, key.now)
	if err != nil { // the client could not have the key even if it were free
		return t.finish(rejection, nil)
	}

	token, err := t.c.poll(acquire, true)
	if err != nil {
		return nil, err
	}
	if token == 0 {
		return t.finish(rejection, nil)
	}

	key.token = token // the reply may refer to the key's fencing token; see tokens.go
	return tried.reply, nil
}

// reserveAndRunAgain is pollKeys for any other command. It reserves the wanted keys and runs the
// command again. That run finds them absent (readKey), and its commit replaces the reservations.
func (t *tx) reserveAndRunAgain(cmd spec, args []string, tried *trial, rejection any) (any, error) {
	reservations := t.reserveWanted(tried)
	defer t.revokeUnclaimed(reservations)
	if len(reservations) < len(tried.wanted) {
		return t.finish(rejection, nil)
	}

	t.restart()
	t.declare(slices.Collect(maps.Keys(tried.keys))...)
	return t.finish(cmd.run(t, args))
}

// reserveWanted queues for each wanted key, and returns the reservations that were granted. It goes
// in the order of names, which lets one of several clients with overlapping keys get them all.
func (t *tx) reserveWanted(tried *trial) (granted []*command.Acquire) {
	for _, name := range tried.wanted {
		key := tried.keys[name]
		acquire, err := t.newAcquire(name, key.now)
		if err != nil || !key.replaceable {
			return granted
		}

		reservation := t.c.queueFor(acquire, reservationMetadata, true)
		switch {
		case reservation != nil:
			granted = append(granted, reservation)
		case t.c.isBusy():
			// This attempt has failed. Continue anyway: queueFor does not wait on a busy
			// connection, but gives each key a reservation in the background, for the client's next
			// poll.
		default:
			return granted
		}
	}
	return granted
}

// restart discards what t has read and written, so that its command can run again. It does so in
// place, because transact and revokeUnclaimed read the keys and the outcome of that run from t.
func (t *tx) restart() {
	fresh := newTx(t.c)
	fresh.precedence = t.precedence
	fresh.retried = true
	*t = *fresh
}

// revokeUnclaimed revokes the reservations that t has not replaced by the client's own lease.
func (t *tx) revokeUnclaimed(reservations []*command.Acquire) {
	for _, reservation := range reservations {
		key := t.keys[reservation.GetName()]
		claimed := t.committed && key != nil && key.reserved && key.now.exists
		if !claimed {
			t.c.svc.Revoke(t.c.conn, reservation)
		}
	}
}
