package clienttest

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
)

// These tests pass the context of a task's function to the standard library, which then receives a
// stop on the function's behalf.

// A use passes a context on, until end is called.
type use = func(t *testing.T, ctx context.Context) (end func())

var uses = map[string]use{
	"derived context": func(_ *testing.T, ctx context.Context) func() {
		_, cancel := context.WithTimeout(ctx, time.Hour)
		return cancel
	},
	"context derived from a wrapper": func(_ *testing.T, ctx context.Context) func() {
		_, cancel := context.WithCancel(withSpan(ctx))
		return cancel
	},
	"AfterFunc": func(_ *testing.T, ctx context.Context) func() {
		stop := context.AfterFunc(ctx, func() {})
		return func() { stop() }
	},
	"transaction": func(t *testing.T, ctx context.Context) func() {
		db := sql.OpenDB(emptyDatabase{})
		t.Cleanup(func() { _ = db.Close() })
		tx := must[*sql.Tx](t)(db.BeginTx(ctx, nil))
		return func() { _ = tx.Commit() } // a careless function ignores that it has been rolled back
	},
	"group of workers": func(_ *testing.T, ctx context.Context) func() { // as errgroup.WithContext
		ctx, cancel := context.WithCancelCause(ctx)
		wait := startWorkers(ctx)
		return func() {
			wait()
			cancel(nil)
		}
	},
	"workers that select": func(_ *testing.T, ctx context.Context) func() { return startWorkers(ctx) },
}

// startWorkers starts goroutines that work until ctx is done or finish is called.
func startWorkers(ctx context.Context) (finish func()) {
	var workers sync.WaitGroup
	finished := make(chan struct{})
	for range 3 {
		workers.Go(func() {
			select {
			case <-ctx.Done():
			case <-finished:
			}
		})
	}
	return func() {
		close(finished)
		workers.Wait()
	}
}

// emptyDatabase is a driver that has only transactions.
type emptyDatabase struct{}

func (d emptyDatabase) Connect(context.Context) (driver.Conn, error) { return d, nil }
func (emptyDatabase) Driver() driver.Driver                          { return nil }
func (emptyDatabase) Prepare(string) (driver.Stmt, error)            { return nil, errors.ErrUnsupported }
func (emptyDatabase) Close() error                                   { return nil }
func (d emptyDatabase) Begin() (driver.Tx, error)                    { return d, nil }
func (emptyDatabase) Commit() error                                  { return nil }
func (emptyDatabase) Rollback() error                                { return nil }

// onceWithShutdown runs a task whose function calls work and then succeeds. shutDown cancels the call
// with the cause errBoom, and returns when every goroutine that waits for that has received it.
func onceWithShutdown(t *testing.T, work func(ctx context.Context, shutDown func())) error {
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	shutDown := func() {
		synctest.Wait()
		cancel(errBoom)
		synctest.Wait()
	}

	_, err := open(t).Once(ctx, "job", func(ctx context.Context, _ *client.Claim) (string, error) {
		work(ctx, shutDown)
		return "", nil
	})
	return err
}

func TestUseThatEndedBeforeTheStopDoesNotFailTheAttempt(t *testing.T) {
	for name, use := range uses {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				wantErr(t, onceWithShutdown(t, func(ctx context.Context, shutDown func()) {
					end := use(t, ctx)
					end()
					shutDown()
				}), nil)
			})
		})
	}
}

func TestUseThatIsOpenAtTheStopFailsTheAttempt(t *testing.T) {
	for name, use := range uses {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				wantErr(t, onceWithShutdown(t, func(ctx context.Context, shutDown func()) {
					end := use(t, ctx)
					shutDown()
					end()
				}), errBoom)
			})
		})
	}
}

// A goroutine that watched the function's context might first run after the stop.
func TestDerivedContextThatEndedJustBeforeTheStopDoesNotFailTheAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, shutDown := context.WithCancel(t.Context())

		_, err := open(t).Once(ctx, "job", func(ctx context.Context, _ *client.Claim) (string, error) {
			_, cancel := context.WithCancel(ctx)
			cancel()
			shutDown()
			time.Sleep(time.Second)
			return "", nil
		})

		wantErr(t, err, nil)
	})
}

func TestReceiveFromAnEarlierDoneFailsTheAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		wantErr(t, onceWithShutdown(t, func(ctx context.Context, shutDown func()) {
			done := ctx.Done()
			shutDown()
			<-done
		}), errBoom)
	})
}

func TestPollAfterTheStopFindsAClosedChannel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, shutDown := context.WithCancel(t.Context())

		_, err := open(t).Once(ctx, "job", func(ctx context.Context, _ *client.Claim) (string, error) {
			shutDown()
			select {
			case _, isOpen := <-ctx.Done():
				if isOpen {
					t.Error("the channel had a value")
				}
			default:
				t.Error("the channel is still open")
			}
			return "", nil
		})

		wantErr(t, err, context.Canceled)
	})
}

func TestCauseOfTheStopReachesDerivedContexts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_ = onceWithShutdown(t, func(ctx context.Context, shutDown func()) {
			direct, cancelDirect := context.WithCancel(ctx)
			defer cancelDirect()
			wrapped, cancelWrapped := context.WithCancel(withSpan(ctx))
			defer cancelWrapped()

			shutDown()

			for _, stopped := range []context.Context{direct, wrapped, ctx} {
				wantErr(t, stopped.Err(), context.Canceled)
				wantErr(t, context.Cause(stopped), errBoom)
			}
		})
	})
}

func TestReturnAfterTheDeadlineFailsOnlyIfTheFunctionHasReceivedIt(t *testing.T) {
	for name, test := range map[string]struct {
		use       use
		endsEarly bool
		want      error
	}{
		"deadline that was read": {readDeadline, true, nil},
		"timeout that has ended": {uses["derived context"], true, nil},
		"timeout that is open":   {uses["derived context"], false, context.DeadlineExceeded},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := open(t)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()

				_, err := c.Once(ctx, "job", func(ctx context.Context, _ *client.Claim) (string, error) {
					end := test.use(t, ctx)
					defer end()
					if test.endsEarly {
						end()
					}
					time.Sleep(2 * time.Minute)
					return "", nil
				})

				wantErr(t, err, test.want)
			})
		})
	}
}

// readDeadline uses ctx as a dial does.
func readDeadline(_ *testing.T, ctx context.Context) (end func()) {
	ctx.Deadline()
	return func() {}
}
