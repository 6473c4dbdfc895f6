package deadlock

import "github.com/doubledutch-lock/doubledutch/internal/locktable/grant"

// This file maps claims to the processes of a reduction. Processes are created on demand, so most
// clients of a large table never get one. A process is stuck until waitsFor is 0, and then ends.

// process is a shared session or a private claim that waits, and that holds or will hold an
// included lock.
type process struct {
	session  *grant.Session // nil for a private claim
	private  *grant.Claim   // the primary claim, or nil for a shared session
	draft    *grant.Claim   // the new claim, if this is the requester and it has a shared session
	waitsFor int            // waiters not yet granted
	ended    bool
	included bool                  // the locks that it waits for have been included
	granted  map[*grant.Claim]bool // its waiters that the reduction has granted
	blocks   []*lockState          // locks whose first waiter it blocks through a tree

	// The cycle search has found the process, coming from another one by this step.
	found bool
	from  *process
	step  Step
}

// processOf returns the process of the claim.
func (r *reduction) processOf(claim *grant.Claim) *process {
	if claim.Session() != nil {
		return r.sessionProcess(claim.Session())
	}
	return r.privateProcess(claim.Primary())
}

// sessionProcess returns the process of the session, creating it if necessary. A new process waits
// for all waiters of the session, so a session with several must get its process before the first
// one is granted.
func (r *reduction) sessionProcess(session *grant.Session) *process {
	proc := r.sessions[session]
	if proc == nil {
		proc = &process{session: session, waitsFor: session.NumWaiting()}
		r.sessions[session] = proc
	}
	return proc
}

// privateProcess returns the process of the private primary claim.
func (r *reduction) privateProcess(primary *grant.Claim) *process {
	proc := r.private[primary]
	if proc == nil {
		proc = &process{private: primary}
		if primary.Waiting() {
			proc.waitsFor = numLocks(primary)
		}
		r.private[primary] = proc
	}
	return proc
}

// existingProcess returns the process of the claim, or nil if the reduction has not created it.
func (r *reduction) existingProcess(claim *grant.Claim) *process {
	if claim.Session() != nil {
		return r.sessions[claim.Session()]
	}
	return r.private[claim.Primary()]
}

// waitingProcessOf returns the process of the lease, creating it if necessary. It returns nil if
// the lease counts as released, because its client waits for nothing or has ended. The requester
// always counts as waiting, although the table does not have its draft.
func (r *reduction) waitingProcessOf(hold *grant.Claim) *process {
	if hold.Session() == nil || (hold.Session().NumWaiting() == 0 && hold.Session() != r.draft.Session()) {
		return nil
	}
	if r.gone[hold.Session()] {
		return nil
	}
	if proc := r.sessionProcess(hold.Session()); !proc.ended {
		return proc
	}
	return nil
}

// waiters yields the waiters of p, oldest first and the draft last. It includes those that the
// reduction has granted.
func (p *process) waiters(yield func(*grant.Claim) bool) {
	if p.private != nil {
		for claim := range p.private.Members() {
			if !yield(claim) {
				return
			}
		}
		return
	}

	for claim := p.session.First(); claim != nil; claim = claim.NextInSession() {
		if claim.WaitsForLock() && !yield(claim) {
			return
		}
	}
	if p.draft != nil {
		for claim := range p.draft.Members() {
			if !yield(claim) {
				return
			}
		}
	}
}
