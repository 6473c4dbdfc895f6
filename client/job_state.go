package client

import (
	"context"
	"errors"
)

// JobState says what a job of [Client.Schedule] or [Client.Lead] is doing; see [OnState].
type JobState string

const (
	// JobStandby means that the job is queued, waits for a run, or pauses after a normal end.
	JobStandby JobState = "standby"
	// JobLeading means that the function of Lead runs, and that its lease is valid, even in an outage.
	JobLeading JobState = "leading"
	// JobRunning means that an attempt runs, or that the function of Lead has outlasted its lease.
	JobRunning JobState = "running"
	// JobFailing follows an outage or a rejection, until a server next accepts the job's request. It
	// also follows an error or an early return of the function, or the expiry of a leader's lease,
	// until this replica starts its next attempt or term, or sees that another replica has succeeded
	// in the run or leads.
	JobFailing JobState = "failing"
	// JobStopped means that the job has ended, including its function.
	JobStopped JobState = "stopped"
)

// OnState makes [Client.Schedule] or [Client.Lead] call f whenever the job's state or its last error
// changes, for example to set a gauge. All other calls reject this option.
//
// The last error is that of the latest failure, and stays until this replica next ends an attempt or
// a term without one. The final call has [JobStopped], and the rejection if that has ended the job.
//
// The calls are made in order, never overlap, and may use the client, except for [Client.Close], which
// can wait for them. The job waits for each, so f should return quickly. What f has stored can be out of
// date at any moment: protect the leader's work with its context and its fencing token, and not with
// [JobLeading].
func OnState(f func(state JobState, lastErr error)) WaitOption {
	return claimOption(func(o *commonOptions) { o.onState = f })
}

var errOnStateWithoutJob = reject("OnState applies only to Schedule and Lead")

// jobStatus derives a job's state, and passes its changes to the function of [OnState].
//
// It has no mutex. The job's goroutine uses it, except while that runs a leader's function, when the
// goroutine of watchLease does.
type jobStatus struct {
	onState func(JobState, error) // may be nil

	// The state is phase, except that either failure turns JobStandby into JobFailing.
	phase         JobState
	requestFailed bool // no server has accepted the job's request since an outage or a rejection
	workFailed    bool // the latest attempt or term has failed, and no other replica has taken over
	lastErr       error

	published    JobState
	publishedErr error
}

// publish calls onState if the state or the last error has changed. The retries of a request meet the
// same error again and again, so errors are compared by their text.
func (s *jobStatus) publish() {
	state := s.phase
	if state == JobStandby && (s.requestFailed || s.workFailed) {
		state = JobFailing
	}
	if s.onState == nil || (state == s.published && isSameError(s.lastErr, s.publishedErr)) {
		return
	}

	s.published = state
	s.publishedErr = s.lastErr
	s.onState(state, s.lastErr)
}

func isSameError(a, b error) bool {
	if a == nil || b == nil {
		return a == nil && b == nil
	}
	return a.Error() == b.Error()
}

// enter publishes a new phase.
func (s *jobStatus) enter(phase JobState) {
	s.phase = phase
	s.publish()
}

// failRequest publishes an outage or a rejection.
func (s *jobStatus) failRequest(err error) {
	s.requestFailed = true
	s.lastErr = err
	s.publish()
}

// endWork publishes the end of an attempt or a term. err is nil after a normal end.
func (s *jobStatus) endWork(err error) {
	s.workFailed = err != nil
	s.lastErr = err
	s.enter(JobStandby)
}

// stop publishes the end of the job, which has returned err.
func (s *jobStatus) stop(err error) {
	if errors.Is(err, ErrRefused) {
		s.lastErr = err
	}
	s.enter(JobStopped)
}

// watchLease publishes JobLeading, and JobRunning when the lease ends. The caller must not use s until
// stop has returned.
func (s *jobStatus) watchLease(lease *Lease) (stop func()) {
	s.enter(JobLeading)

	published := make(chan struct{})
	stopWatching := context.AfterFunc(lease.Context(), func() {
		defer close(published)
		s.enter(JobRunning)
	})
	return func() {
		if !stopWatching() {
			<-published
		}
	}
}
