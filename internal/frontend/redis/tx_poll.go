package redis

import (
	"maps"
	"slices"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// This file extends pollers.go to the general path, where any script or MULTI block may be an
// acquire. If a command has left a contended key unchanged, it runs again as a trial, in which all
// contended keys are absent. The keys that the trial sets are those that the client is polling.

// isTaken reports whether the key is contended, and held by a lease that the command has not changed.
func (k *key) isTaken() bool { return k.contended && k.before.exists && !k.written }

// forTrial returns a copy of the key as it was read. A taken key is absent, and stays contended.
func (k *key) forTrial() *key {
	if k.isTaken() {
		return &key{contended: true, replaceable: k.replaceable}
	}
	trial := *k
	trial.now = k.before
	trial.renewed = false
	trial.written = false
	trial.contended = false
	return &trial
}

// trial is the result of running a command as if its taken keys were absent.
type trial struct {
	*tx
	reply  any
	wanted []string // the taken keys that it has set, sorted
}

// runTrial returns the trial of a command that t has run, or nil if it is not polling.
func (t *tx) runTrial(cmd spec, args []string) *trial {
	anyTaken := false
	for _, key := range t.keys {
		anyTaken = anyTaken || key.isTaken()
	}
	// A watched key would change while the client waits for it.
	if !anyTaken || len(t.c.multi.watched) > 0 {
		return nil
	}

	tried := &trial{tx: newTx(t.c)}
	tried.trialOf = t
	tried.scriptStart = t.scriptStart
	var err error
	if tried.reply, err = cmd.run(tried.tx, args); err != nil {
		return nil
	}

	for _, name := range slices.Sorted(maps.Keys(tried.keys)) {
		if key := tried.keys[name]; key.contended && key.now.exists {
			tried.wanted = append(tried.wanted, name)
		}
	}
	if len(tried.wanted) == 0 {
		return nil
	}
	return tried
}

// pollKeys waits briefly for the keys that the trial has set. If it does not get all of them, it
// commits t, whose reply is rejection.
func (t *tx) pollKeys(cmd spec, args []string, tried *trial, rejection any) (any, error) {
	c := t.c
	if name := tried.wanted[0]; len(tried.keys) == 1 && !tried.keys[name].now.hash {
		// The grant is all that the command does, so it need not run again.
		key := tried.keys[name]
		if acquire, err := t.newAcquire(name, key.now); err == nil {
			if key.token, err = c.poll(acquire, true); err != nil {
				return nil, err
			} else if key.token != 0 {
				return tried.reply, nil
			}
		}
		return t.finish(rejection, nil)
	}

	// Reserve the keys, which the command then finds absent. Reserving in the order of names lets one
	// of several clients with overlapping keys get them all.
	var reservations []*command.Acquire
	defer func() {
		for _, acquire := range reservations {
			key := t.keys[acquire.GetName()]
			claimed := t.committed && key != nil && key.reserved && key.now.exists
			if !claimed {
				c.svc.Revoke(c.conn, acquire)
			}
		}
	}()

	for _, name := range tried.wanted {
		acquire, err := t.newAcquire(name, tried.keys[name].now)
		if err != nil || !tried.keys[name].replaceable {
			return t.finish(rejection, nil)
		}
		acquire = c.queueFor(acquire, reservationMetadata, true)
		if acquire != nil {
			reservations = append(reservations, acquire)
		} else if !c.isBusy() {
			break // on a busy connection, each key gets a reservation that waits in the background
		}
	}
	if len(reservations) < len(tried.wanted) {
		return t.finish(rejection, nil)
	}

	precedence := t.precedence
	*t = *newTx(c)
	t.precedence = precedence
	t.retried = true
	t.declare(slices.Collect(maps.Keys(tried.keys))...)
	return t.finish(cmd.run(t, args))
}
