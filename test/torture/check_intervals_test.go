//go:build linux && torture

package torture

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// interval spans the first and last moments, on the monotonic clock, at which a client certainly
// worked under one grant of a lock.
type interval struct {
	lock       string
	token      uint64
	who        string
	begin, end time.Duration
}

// monotonic reads the clock that all processes on the machine share.
func monotonic() time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &t); err != nil {
		panic(err)
	}
	return time.Duration(t.Nano())
}

// conflict is a pair of intervals that violate mutual exclusion.
type conflict struct {
	what          string
	first, second interval
}

// checkIntervals checks, for each lock, that every holder stopped working before any holder with a
// higher fencing token started, and that no two holders share a fencing token. It allows no
// tolerance.
func checkIntervals(intervals []interval) (wrong []conflict) {
	intervals = merge(intervals)
	slices.SortFunc(intervals, func(a, b interval) int {
		return cmp.Or(cmp.Compare(a.lock, b.lock), cmp.Compare(a.token, b.token), cmp.Compare(a.begin, b.begin))
	})
	// last indexes the lock's interval that ends latest
	for i, last := 1, 0; i < len(intervals); i++ {
		s := intervals[i]
		switch first := intervals[last]; {
		case s.lock != first.lock:
			last = i
			continue
		case s.token == intervals[i-1].token:
			wrong = append(wrong, conflict{"two holders have the same fencing token", intervals[i-1], s})
		case s.begin <= first.end:
			wrong = append(wrong, conflict{"two holders overlap, or worked out of fencing token order", first, s})
		}
		if s.end > intervals[last].end {
			last = i
		}
	}
	return wrong
}

// merge combines the intervals of one holder and grant, which come from the processes of one
// command.
func merge(intervals []interval) (merged []interval) {
	type grant struct {
		lock  string
		token uint64
		who   string
	}
	at := map[grant]int{}
	for _, s := range intervals {
		g := grant{s.lock, s.token, s.who}
		i, known := at[g]
		if !known {
			at[g] = len(merged)
			merged = append(merged, s)
			continue
		}
		merged[i].begin, merged[i].end = min(merged[i].begin, s.begin), max(merged[i].end, s.end)
	}
	return merged
}

func (s interval) String() string {
	return fmt.Sprintf("%s, token %d, %s: from %v to %v", s.lock, s.token, s.who, s.begin, s.end)
}

// describe explains the conflict, with a timeline of the surrounding holders and faults.
func (c conflict) describe(h *history, intervals []interval, around time.Duration) string {
	from, to := min(c.first.end, c.second.begin)-around, max(c.first.end, c.second.begin)+around
	offset := monotonic() - time.Duration(h.now())
	shifted := make([]interval, 0, len(intervals))
	for _, s := range append(merge(intervals), c.first, c.second) {
		s.begin, s.end = s.begin-offset, s.end-offset
		shifted = append(shifted, s)
	}
	n := len(shifted) - 2
	return fmt.Sprintf("%s:\n  %v\n  %v%s", c.what, shifted[n], shifted[n+1], timeline(h, shifted[:n], c.first.lock, from-offset, to-offset))
}

// timeline lists the holders of a lock and all events between two history times.
func timeline(h *history, intervals []interval, lock string, from, to time.Duration) string {
	type line struct {
		at   time.Duration
		text string
	}
	var lines []line
	for _, s := range intervals {
		if s.lock == lock && s.begin <= to && s.end >= from {
			lines = append(lines, line{s.begin, fmt.Sprintf("%s starts with token %d", s.who, s.token)}, line{s.end, fmt.Sprintf("%s was last seen with token %d", s.who, s.token)})
		}
	}
	h.mu.Lock()
	for _, e := range h.events {
		if at := time.Duration(e.At); at >= from && at <= to {
			lines = append(lines, line{at, strings.TrimSpace(e.Node + ": " + e.What)})
		}
	}
	h.mu.Unlock()
	slices.SortStableFunc(lines, func(a, b line) int { return int(a.at - b.at) })
	var b strings.Builder
	for _, l := range lines {
		fmt.Fprintf(&b, "\n    %s %s", at(int64(l.at)), l.text)
	}
	return b.String()
}

func TestCheckIntervalsFindsConflicts(t *testing.T) {
	ms := time.Millisecond
	valid := []interval{
		{"a", 1, "x", 10 * ms, 20 * ms},
		{"a", 4, "y", 21 * ms, 30 * ms},
		{"a", 6, "x", 31 * ms, 31 * ms},
		{"b", 2, "z", 10 * ms, 90 * ms},
	}
	if wrong := checkIntervals(valid); len(wrong) > 0 {
		t.Errorf("got conflicts %v in a valid history, want none", wrong)
	}
	for name, invalid := range map[string]interval{
		"an overlap with the one before":       {"a", 5, "w", 30 * ms, 30 * ms},
		"an overlap with the one after":        {"a", 5, "w", 31 * ms, 31 * ms},
		"an interval within another":           {"b", 3, "w", 40 * ms, 50 * ms},
		"a fencing token that is too low":      {"a", 3, "w", 40 * ms, 50 * ms},
		"a fencing token that is too high":     {"a", 7, "w", 5 * ms, 6 * ms},
		"a duplicate fencing token":            {"a", 6, "w", 35 * ms, 36 * ms},
		"an earlier holder that ends too late": {"b", 1, "w", 5 * ms, 10 * ms},
	} {
		if wrong := checkIntervals(append(slices.Clone(valid), invalid)); len(wrong) == 0 {
			t.Errorf("got no conflict for %s, want one", name)
		}
	}
}
