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
	trial.now, trial.renewed, trial.written, trial.contended = k.before, false, false, false
	return &trial
}

// trial is the result of running a command as if its taken keys were absent.
type trial struct {
	*tx
	reply  any
	wanted []string // the taken keys that it has set, sorted
}

// wantedKeys returns the trial of a command that t has run, or nil if it is not polling.
func (t *tx) wantedKeys(cmd spec, args []string) *trial {
	taken := false
	for _, k := range t.keys {
		taken = taken || k.isTaken()
	}
	// A watched key would change while the client waits for it.
	if !taken || len(t.c.multi.watched) > 0 {
		return nil
	}
	r := &trial{tx: newTx(t.c)}
	r.trialOf, r.scriptStart = t, t.scriptStart
	var err error
	if r.reply, err = cmd.run(r.tx, args); err != nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(r.keys)) {
		if k := r.keys[name]; k.contended && k.now.exists {
			r.wanted = append(r.wanted, name)
		}
	}
	if len(r.wanted) == 0 {
		return nil
	}
	return r
}

// pollKeys waits briefly for the keys that the trial has set. If it does not get all of them, it
// commits t, whose reply is rejection.
func (t *tx) pollKeys(cmd spec, args []string, r *trial, rejection any) (any, error) {
	c := t.c
	if name := r.wanted[0]; len(r.keys) == 1 && !r.keys[name].now.hash {
		// The grant is all that the command does, so it need not run again.
		k := r.keys[name]
		if a, err := t.newAcquire(name, k.now); err == nil {
			if k.token, err = c.poll(a, true); err != nil {
				return nil, err
			} else if k.token != 0 {
				return r.reply, nil
			}
		}
		return t.finish(rejection, nil)
	}
	// Reserve the keys, which the command then finds absent. Reserving in the order of names lets one
	// of several clients with overlapping keys get them all.
	var reservations []*command.Acquire
	defer func() {
		for _, a := range reservations {
			if k := t.keys[a.GetName()]; !t.committed || k == nil || !k.reserved || !k.now.exists {
				c.svc.Revoke(c.conn, a)
			}
		}
	}()
	for _, name := range r.wanted {
		a, err := t.newAcquire(name, r.keys[name].now)
		if err != nil || !r.keys[name].replaceable {
			return t.finish(rejection, nil)
		}
		if a = c.queueFor(a, reservationMetadata, true); a != nil {
			reservations = append(reservations, a)
		} else if !c.isBusy() {
			break // on a busy connection, each key gets a reservation that waits in the background
		}
	}
	if len(reservations) < len(r.wanted) {
		return t.finish(rejection, nil)
	}
	precedence := t.precedence
	*t = *newTx(c)
	t.precedence, t.retried = precedence, true
	t.declare(slices.Collect(maps.Keys(r.keys))...)
	return t.finish(cmd.run(t, args))
}
