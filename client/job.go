package client

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"time"
)

// pauseAfterError is how long a job waits, before jitter, if the server has given it no advice.
const pauseAfterError = 3 * time.Second

// job is the lifecycle of work that runs by itself until the application stops it: its name, its end,
// its state (job_state.go), and the log of its problems (job_log.go).
type job struct {
	client *Client
	name   string
	kind   string // what the name stands for, as a key in the log

	problem lastingProblem // a rejection or a failed start, which concerns no other job
	status  jobStatus

	// outlastsRejections means that the job's start is over: a server has accepted the job, or there
	// has been an outage. A rejection may then be from a proxy that is starting, and ends nothing.
	outlastsRejections bool
}

// jobWork is the part of a job that sends its requests and calls its function.
type jobWork interface {
	// check finds the mistakes that need no server, so that an outage does not hide them.
	check() error
	// loop runs until ctx is done or the client is closed. It returns an error only if the job is
	// rejected at its start.
	loop(ctx context.Context) error
}

// run validates the job, and runs it until ctx is done or the client is closed.
func (j *job) run(ctx context.Context, work jobWork) (err error) {
	defer func() {
		if errors.Is(err, ErrRefused) { // a go statement would discard the error
			j.log().Error("doubledutch client: job rejected", "error", err)
		}
		j.status.stop(err)
	}()

	if err := work.check(); err != nil {
		return err
	}

	if _, taken := j.client.jobNames.LoadOrStore(j.name, nil); taken {
		return reject("this client is already running a job of that name; give each job its own name")
	}
	defer j.client.jobNames.Delete(j.name)

	untilClosing, end := j.client.untilClosing(ctx)
	defer end()

	j.status.enter(JobStandby)
	if err := work.loop(untilClosing); err != nil {
		return err
	}
	if ctx.Err() == nil {
		return ErrClosed
	}
	return nil
}

// isStopped reports whether a job's loop must end, after a request that has returned err.
func isStopped(ctx context.Context, err error) bool {
	return ctx.Err() != nil || errors.Is(err, ErrClosed)
}

// catchPanic calls a job's function, and turns a panic into an error. The retries would otherwise
// crash one replica after the other.
func catchPanic(do func() error) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("panic: %v\n%s", cause, debug.Stack())
		}
	}()
	return do()
}
