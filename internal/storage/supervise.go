package storage

import (
	"log/slog"
	"time"
)

// supervise runs open under a watchdog and logs its progress if it is slow. If one write or sync
// exceeds opts.HangTimeout, supervise returns an error that wraps ErrHung, and closes the Store if
// open returns one later.
func supervise(opts Options, g *guard, open func() (*Store, error)) (*Store, error) {
	if err := checkPlatform(); err != nil {
		return nil, err
	}

	type result struct {
		s   *Store
		err error
	}
	opened := make(chan result, 1)
	go func() {
		store, err := open()
		opened <- result{store, err}
	}()

	watchdog := g.watchdog(opts.HangTimeout)
	ticker := time.NewTicker(min(watchdog.interval(), slowStartAfter/4))
	defer ticker.Stop()
	report := newStartReport(opts.Logger)

	for {
		select {
		case res := <-opened:
			return res.s, res.err
		case <-ticker.C:
			if err := watchdog.check(); err != nil {
				go func() {
					if res := <-opened; res.s != nil {
						_ = res.s.Close()
					}
				}()
				return nil, err
			}
			report.logIfDue(g)
		}
	}
}

// startReport logs the progress of a slow Open.
type startReport struct {
	logger *slog.Logger
	began  time.Time
	next   time.Time
}

func newStartReport(logger *slog.Logger) *startReport {
	now := time.Now()
	return &startReport{logger: logger, began: now, next: now.Add(slowStartAfter)}
}

// logIfDue logs the current operation if a report is due.
func (r *startReport) logIfDue(g *guard) {
	now := time.Now()
	if now.Before(r.next) {
		return
	}
	r.next = now.Add(startReportEvery)

	op, age := g.oldest(now)
	if op == "" {
		op, age = "verify existing data", now.Sub(r.began)
	}
	r.logger.Warn("opening the data directory is slow", "doing", op, "for", age, "since_start", now.Sub(r.began))
}
