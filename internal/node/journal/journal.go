// Package journal keeps the lock table's most recent events in a ring buffer for any number of
// readers. Each reader proceeds at its own pace. One that falls too far behind is told that it has
// missed events; it never slows down the writer or other readers.
package journal

import (
	"errors"
	"fmt"
	"math"
	"sort"
	"strconv"
	"strings"
	"sync"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// ID identifies an event by the index of its log entry and its position in that entry, starting at
// 1. IDs are the same on all nodes. The zero ID precedes all events.
type ID struct {
	Index uint64
	N     uint32
}

// endOf returns the ID that follows all events of the entry at index.
func endOf(index uint64) ID { return ID{Index: index, N: math.MaxUint32} }

// String returns the ID as clients see it.
func (i ID) String() string { return fmt.Sprintf("%d-%d", i.Index, i.N) }

// ParseID is the inverse of [ID.String].
func ParseID(text string) (ID, error) {
	indexText, positionText, ok := strings.Cut(text, "-")
	index, indexErr := strconv.ParseUint(indexText, 10, 64)
	position, positionErr := strconv.ParseUint(positionText, 10, 32)
	if !ok || indexErr != nil || positionErr != nil {
		return ID{}, errors.New("an event ID is two numbers separated by a hyphen, such as 42-1")
	}
	return ID{Index: index, N: uint32(position)}, nil
}

// After reports whether i comes after j.
func (i ID) After(j ID) bool { return i.Index > j.Index || i.Index == j.Index && i.N > j.N }

// Event is an event of the lock table with its ID and time.
type Event struct {
	ID   ID
	At   locktable.Time // cluster time
	Wall int64          // the cluster's wall clock in Unix nanoseconds, or 0 if unknown
	locktable.Event
}

// ErrMissed means that the journal no longer has all events that a reader has asked for.
var ErrMissed = errors.New("events have been missed")

const (
	// An event takes about 300 bytes, plus its strings.
	maxEvents = 1 << 14
	// The limit on all strings together. A reason, and a task's result, error and progress, can
	// each be 16 KiB.
	maxTextBytes = 64 << 20
)

// Journal is a bounded buffer of events. The zero value is empty and ready to use.
type Journal struct {
	mu          sync.Mutex // guards all below
	ring        []Event
	head        int    // position of the oldest event, which is overwritten next once the ring is full
	textBytes   int    // total length of the strings in ring
	evicted     int    // number of oldest events of which only the ID is left
	horizon     ID     // all events after this one are in ring
	lastIndex   uint64 // of the last entry that was added
	subscribers subscribers
}

// Reset empties the journal after the state was replaced by a snapshot taken at index.
func (j *Journal) Reset(index uint64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.ring, j.head, j.textBytes, j.evicted = nil, 0, 0, 0
	j.horizon, j.lastIndex = endOf(index), index
	j.subscribers.wakeAll()
}

// Append adds the events of the log entry at index, and wakes the readers that wait for them.
func (j *Journal) Append(index uint64, now locktable.Time, wall int64, events []locktable.Event) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.lastIndex = index
	for i := range events {
		id := ID{Index: index, N: uint32(i + 1)}
		j.add(Event{ID: id, At: now, Wall: wall, Event: events[i]})
		j.subscribers.wakeFor(events[i].Lock, id)
	}
}

func (j *Journal) add(event Event) {
	j.textBytes += textLen(&event.Event)
	if len(j.ring) < maxEvents {
		j.ring = append(j.ring, event)
	} else {
		if j.evicted == 0 {
			j.evictOldest()
		}
		j.evicted--
		j.ring[j.head] = event
		j.head = (j.head + 1) % maxEvents
	}

	for j.textBytes > maxTextBytes {
		j.evictOldest()
	}
}

// at returns the i-th oldest event.
func (j *Journal) at(i int) *Event { return &j.ring[(j.head+i)%len(j.ring)] }

// evictOldest drops the content of the oldest event. Its ID stays, so that binary search still
// works.
func (j *Journal) evictOldest() {
	event := j.at(j.evicted)
	j.textBytes -= textLen(&event.Event)
	j.horizon, event.Event = event.ID, locktable.Event{}
	j.evicted++
}

func textLen(event *locktable.Event) int {
	n := len(event.Lock) + len(event.Owner) + len(event.Metadata) + len(event.By) + len(event.Reason)
	if task := event.Task; task != nil {
		n += len(task.Name) + len(task.Owner) + len(task.Metadata) + len(task.Text) + len(task.Progress)
	}
	return n
}

// End returns the ID that follows all events so far.
func (j *Journal) End() ID {
	j.mu.Lock()
	defer j.mu.Unlock()
	return endOf(j.lastIndex)
}

// read returns up to limit events that follow after and match both filters, and the ID from which
// to continue. If there are none, it returns a subscription, which the caller must end with
// unsubscribe. If the journal does not reach back to after, it returns ErrMissed.
func (j *Journal) read(
	after ID,
	limit int,
	names NameFilter,
	want func(*locktable.Event) bool,
) (events []Event, next ID, sub *subscription, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.horizon.After(after) {
		return nil, j.horizon, nil, ErrMissed
	}

	next = after
	first := sort.Search(len(j.ring), func(i int) bool { return j.at(i).ID.After(after) })
	for i := first; i < len(j.ring) && len(events) < limit; i++ {
		event := j.at(i)
		next = event.ID
		if names.matches(event.Lock) && want(&event.Event) {
			events = append(events, *event)
		}
	}

	if len(events) == 0 {
		sub = j.subscribers.join(names)
	}
	return events, next, sub, nil
}

// unsubscribe ends a wait that began at after. It returns the ID from which to continue, skipping
// the events in between, none of which matched.
func (j *Journal) unsubscribe(sub *subscription, after ID) ID {
	j.mu.Lock()
	defer j.mu.Unlock()

	next := sub.resumeAfter
	if woken := j.subscribers.leave(sub); !woken {
		next = endOf(j.lastIndex)
	}
	if next.After(after) {
		return next
	}
	return after
}
