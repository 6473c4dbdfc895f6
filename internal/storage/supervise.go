package storage

import (
	"log/slog"
	"time"
)

// supervise runs open under a watchdog and logs its progress if it is slow. If one write or sync
// exceeds o.HangTimeout, supervise returns an error that wraps ErrHung, and closes the Store if
// open returns one later.
func supervise(o Options, g *guard, open func() (*Store, error)) (*Store, error) {
	if err := checkPlatform(); err != nil {
		return nil, err
	}
	type result struct {
		s   *Store
		err error
	}
	opened := make(chan result, 1)
	go func() {
		s, err := open()
		opened <- result{s, err}
	}()
	watchdog := g.watchdog(o.HangTimeout)
	t := time.NewTicker(min(watchdog.interval(), slowStartAfter/4))
	defer t.Stop()
	report := newStartReport(o.Logger)
	for {
		select {
		case r := <-opened:
			return r.s, r.err
		case <-t.C:
			if err := watchdog.check(); err != nil {
				go func() {
					if r := <-opened; r.s != nil {
						_ = r.s.Close()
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

func newStartReport(l *slog.Logger) *startReport {
	now := time.Now()
	return &startReport{logger: l, began: now, next: now.Add(slowStartAfter)}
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
