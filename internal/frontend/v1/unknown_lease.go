package v1

import (
	"fmt"
	"slices"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// A new server cannot tell its first start from a lost data directory, and does not know of another
// server behind the same address. The renewal of a lease that it has never granted is the first
// evidence of either. A release is no evidence, because clients also release lock keys whose acquire
// never arrived.

// unknownLeaseInterval is the minimum time between two warnings about such renewals.
const unknownLeaseInterval = time.Minute

// noLeaseCodes are the errors with which the renewal of an unknown lock key or session ID fails.
var noLeaseCodes = []apierr.Code{apierr.CodeNotHeld, apierr.CodeNoSession, apierr.CodeNoTask, apierr.CodeNotClaimant}

// renewalError returns err, which rejects a renewal of the lock key or session ID. If the server has
// never granted that lease, it logs a warning, and replaces the error's message.
func (s *Frontend) renewalError(call *call, key string, err error) error {
	rejection := *apierr.From(err) // a copy, because errors can be shared
	if !slices.Contains(noLeaseCodes, rejection.Code) {
		return err
	}

	age, isUnknown := s.neverGranted(call, key)
	if !isUnknown {
		return err
	}
	return s.unknownLease(call, rejection, age)
}

// unknownLease warns of the renewal of a lease that the server has never granted, and returns the
// rejection with a message that says so.
func (s *Frontend) unknownLease(call *call, rejection apierr.Error, age time.Duration) error {
	s.unknownLeases.Do(func() {
		s.config.Log.Warn("a client renewed a lease that this new server never granted; unless the key is wrong, the data directory was lost, or unrelated servers share an address",
			"from", call.R.RemoteAddr, "age", age.String())
	})
	rejection.Detail = fmt.Sprintf("This server has never granted this lease, and has recorded only %s of uptime. "+
		"Unless the key is wrong, the server has lost its data, or several unrelated servers share its address. "+
		"Another client may hold the lock.", age)
	return &rejection
}

// neverGranted reports whether the cluster is sure that the key has never had a lease, and if so,
// the cluster's recorded uptime. A restart loses the idle time since the last log entry.
func (s *Frontend) neverGranted(call *call, key string) (age time.Duration, isUnknown bool) {
	// The local table rules out nearly all failed renewals, without asking a quorum.
	s.backend.ReadStale(func(table *locktable.Table, _ uint64, _ time.Duration) {
		isUnknown = table.NeverGranted(key, table.Now())
	})
	if !isUnknown {
		return 0, false
	}

	// But it may lag behind the leader's, and its clock stops while the cluster is idle.
	err := s.svc.Read(call, func(table *locktable.Table, now locktable.Time) {
		isUnknown = table.NeverGranted(key, now)
		age = time.Duration(now).Round(time.Second)
	})
	return age, isUnknown && err == nil
}
