package locktable

import "slices"

// EndsWait reports whether an event of this kind decides the outcome of a blocked request.
func (k EventKind) EndsWait() bool {
	switch k {
	case EventGranted, EventTimedOut, EventCancelled, EventSuperseded,
		EventTaskClaimed, EventTaskWaitEnded, EventTaskCancelled, EventTaskOutdated:
		return true
	}
	return false
}

// WaitOutcome returns the outcome of a blocked request whose wait ended with events[0]. For a set,
// the events for its other locks follow. Any further events are ignored.
func WaitOutcome(now Time, events []Event) Outcome {
	event := &events[0]
	n := 1
	for n < min(event.Set, len(events)) && events[n].Key == event.Key {
		n++
	}
	events = events[:n]
	if event.Kind == EventTimedOut { // describe a lock that the request was waiting for
		event = &events[max(0, slices.IndexFunc(events, func(event Event) bool { return !event.Available }))]
	}

	outcome := Outcome{
		Mode:    event.Mode,
		Slots:   event.Slots,
		Permits: event.Permits,
		Waited:  event.Waited,
		Names:   event.Lock,
		Now:     now,
		Task:    event.Task,
	}
	switch event.Kind {
	case EventTaskWaitEnded:
		outcome.Code = NotClaimable
	case EventTaskOutdated:
		outcome.Code = Outdated
	case EventGranted, EventTaskClaimed:
		outcome.Code = Granted
		outcome.Token = event.Token
		outcome.TTL = event.TTL
		outcome.Deadline = event.Deadline
		if event.Set > 0 {
			outcome.describeGrantedSet(events)
		}
	case EventTimedOut:
		outcome.Code = Held
		outcome.Holder = event.Holder
		outcome.Expected = event.Expected
		outcome.BlockedBy = event.BlockedBy
	default:
		outcome.Code = Cancelled
		// An event has a reason if a lowered limit has evicted the waiter.
		for i := range events {
			if event := &events[i]; event.Reason != "" {
				outcome.Code = TooFewSlots
				outcome.Slots = event.Slots
				outcome.Names = event.Lock
				outcome.Detail = event.Reason
			}
		}
	}
	return outcome
}

// describeGrantedSet fills in the locks and permits of a set from its EventGranted events.
func (o *Outcome) describeGrantedSet(events []Event) {
	var numbers []Numbers
	var names []string
	var members []Member
	for i := range events {
		event := &events[i]
		numbers = append(numbers, event.Permits.Numbers)
		names = append(names, event.Lock)
		members = append(members, Member{Name: event.Lock, Slots: event.Slots, Per: event.Permits.Per, Tree: event.Tree})
		if event.Slots > 0 || event.Tree {
			o.Members = &Members{}
		}
	}

	o.Permits = NewSetNumbers(numbers...).asPermits()
	o.Names = JoinNames(names)
	if o.Members != nil {
		o.Members.Locks = members
	}
}
