package client

import (
	"log/slog"
	"sync"
	"time"
)

// This file records the problems of jobs, which have no caller to return them to. A problem goes to the
// log and into the job's state. Its end is published with whatever the job does next.

// reminderInterval is how often a lasting problem is logged again.
const reminderInterval = time.Hour

// log returns the logger for lines about this job.
func (j *job) log() *slog.Logger { return j.client.config.log().With(j.kind, j.name) }

// noteOutage records why no server has responded, or with nil that one has. All jobs of a client
// share these lines.
func (j *job) noteOutage(err error) {
	if err != nil {
		j.outlastsRejections = true
		j.status.failRequest(err)
	}
	if !j.client.jobOutage.update(err) {
		return
	}

	log := j.client.config.log()
	if err != nil {
		log.Error("doubledutch client: no server is available for jobs; still trying", "error", err)
	} else {
		log.Warn("doubledutch client: a server is available for jobs again")
	}
}

// noteRetry is the onOutage of the job's requests. A queued candidate's request never gives up, so it is
// logged here, once it has failed for as long as any other would.
func (j *job) noteRetry(why error, lasted time.Duration) {
	j.outlastsRejections = true
	if lasted >= DefaultPatience {
		j.noteOutage(why)
	}
}

// noteProblem records why this job cannot start, or with nil that it can.
func (j *job) noteProblem(err error) {
	if err != nil {
		j.status.failRequest(err)
	} else {
		j.status.requestFailed = false
	}
	if !j.problem.update(err) {
		return
	}

	if err != nil {
		j.log().Error("doubledutch client: job cannot start; still trying", "error", err)
	} else {
		j.log().Warn("doubledutch client: job can start again")
	}
}

// lastingProblem limits the log lines about a problem that every retry meets again. It is safe for
// concurrent use.
type lastingProblem struct {
	mu       sync.Mutex
	loggedAt time.Time // zero while there is no problem
}

// update records the outcome of a retry, and reports whether to log it: at the problem's start,
// after each reminderInterval, and at its end.
func (p *lastingProblem) update(err error) (shouldLog bool) {
	p.mu.Lock()
	defer p.mu.Unlock()

	wasFailing := !p.loggedAt.IsZero()
	if err == nil {
		p.loggedAt = time.Time{}
		return wasFailing
	}
	if wasFailing && time.Since(p.loggedAt) < reminderInterval {
		return false
	}

	p.loggedAt = time.Now()
	return true
}
