package client

// result is the outcome of a call. Exactly one of response, problem and err is set.
type result struct {
	response *response // set on success
	problem  *Problem  // the server's rejection; nil if err is set
	err      error     // why the client gave up

	contextDone bool // err says that the context is done

	// maybeApplied means that an attempt with an unknown outcome may have taken effect, or still
	// may. It has had no response, or one that leaves the outcome open, such as a proxy's 502.
	maybeApplied bool
}

// sequenceRejected reports whether the session rejected the request's sequence number as too old or
// as belonging to another request. The request can be retried with a new number.
func (r *result) sequenceRejected() bool {
	return r.response == nil && r.err == nil &&
		(r.problem.Code == "request_too_old" || r.problem.Code == "request_mismatch")
}

// endedByEarlierAttempt reports whether a release or a handover counts as done although it was
// rejected. If the response to an attempt that took effect is lost, the retry finds no lease. But
// "broken" proves that an operator has ended the lease, and so that no attempt has.
func (r *result) endedByEarlierAttempt() bool {
	return r.maybeApplied && r.problem != nil && r.problem.Is(ErrLost) && r.problem.Code != "broken"
}

// asError returns the error for a result, or nil if it is a success.
func (r *result) asError() error {
	switch {
	case r.response != nil:
		return nil
	case r.err == nil:
		return r.problem
	case r.maybeApplied:
		return both(ErrUnknown, r.err)
	case r.contextDone:
		return r.err
	}
	return both(ErrUnavailable, r.err)
}
