package simulation

import "errors"

// action is what a trigger does to a machine. Neither begin nor end may block, because the node that
// has caused the event waits for them.
type action struct {
	name  string
	begin func(e *episode, m *machine) (end func())
	// The write, message or entry of the event waits until the fault ends.
	stalls bool
}

var (
	stallAction     = action{name: "stall", begin: func(*episode, *machine) func() { return func() {} }, stalls: true}
	isolateAction   = action{name: "isolate", begin: (*episode).partition}
	cutAction       = action{name: "cut a link", begin: (*episode).cutLink}
	holdAction      = action{name: "hold messages", begin: (*episode).holdUntilEnd}
	crashAction     = action{name: "crash", begin: (*episode).crashUntilEnd}
	pauseAction     = action{name: "pause", begin: (*episode).pauseUntilEnd}
	transferAction  = action{name: "transfer", begin: (*episode).transferAway}
	roundTripAction = action{name: "transfer and return", begin: (*episode).transferAndReturn}
	replaceAction   = action{name: "replace", begin: (*episode).replaceAny}
)

// cutLink cuts one link of m in one direction.
func (e *episode) cutLink(m *machine) (end func()) {
	from, to := m, e.other(m)
	if e.intN(2) == 0 {
		from, to = to, from
	}
	e.note("    from %s to %s", from.name, to.name)
	e.cut(from, to)
	return func() { e.restoreLink(from, to) }
}

// holdUntilEnd holds some kinds of the messages from or to m. They arrive at the moment when the
// fault ends.
func (e *episode) holdUntilEnd(m *machine) (end func()) {
	released := make(chan struct{})
	h := hold{released: released, breaks: e.intN(4) == 0}
	kinds := [][]traffic{{votes}, {entries}, {votes, entries}, {votes, entries, calls}}[e.intN(4)]
	outgoing := e.intN(3) > 0
	var held []connection
	for _, o := range e.machines {
		if o == m || e.intN(4) == 0 {
			continue
		}
		for _, kind := range kinds {
			c := connection{m.addr, o.addr, kind}
			if !outgoing {
				c.from, c.to = c.to, c.from
			}
			held = append(held, c)
		}
	}
	e.note("    %v, breaking: %v", held, h.breaks)
	e.net.update(func() {
		for _, c := range held {
			e.net.holds[c] = h
		}
	})
	return func() { close(released) }
}

func (e *episode) crashUntilEnd(m *machine) (end func()) {
	l, _ := m.current()
	e.kill(l, errors.New("killed"))
	return func() { e.revive(m) }
}

func (e *episode) pauseUntilEnd(m *machine) (end func()) {
	l, _ := m.current()
	l.freeze()
	return l.unfreeze
}

// transferAway asks m to transfer leadership to another node.
func (e *episode) transferAway(m *machine) (end func()) {
	e.running.Go(func() { e.transferThrough(m, e.other(m)) })
	return func() {}
}

// transferAndReturn makes another node the leader, and then m.
func (e *episode) transferAndReturn(m *machine) (end func()) {
	e.running.Go(func() {
		o := e.other(m)
		e.transferThrough(m, o)
		e.transferThrough(o, m)
	})
	return func() {}
}

func (e *episode) transferThrough(m, to *machine) {
	if n := e.serving(m); n != nil && n.Transfer(to.name) == nil {
		e.count.add("transfers done", 1)
	}
}

// replaceAny removes a member and joins it again.
func (e *episode) replaceAny(*machine) (end func()) {
	e.running.Go(e.replaceMember)
	return func() {}
}
