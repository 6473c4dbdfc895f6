package simulation

import (
	"errors"
	"sync"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

const (
	// Clients use TTLs of 1 to 5 s, so pauses range from far below a TTL to four times the longest.
	shortestPause = 100 * time.Millisecond
	longestPause  = 20 * time.Second
	// The longest time that a crashed machine stays down.
	longestDown = 8 * time.Second
)

// nemesis injects faults, one or several at a time, until the simulation ends. It regularly heals
// all of them to check that the cluster recovers (L2).
func (w *world) nemesis() {
	for time.Now().Before(w.end) {
		until := time.Now().Add(w.between(20*time.Second, 90*time.Second))
		var faults sync.WaitGroup
		for time.Now().Before(until) {
			time.Sleep(w.between(200*time.Millisecond, w.opts.pace))
			f := w.choose()
			faults.Go(func() { f.inject(w) })
			if w.intN(100) < 70 {
				faults.Wait()
			}
		}
		faults.Wait()
		w.settle()
		if w.intN(3) == 0 {
			w.pausedLeader()
			w.settle()
		}
		time.Sleep(w.between(time.Second, 15*time.Second)) // a period without faults
		if w.intN(4) == 0 {
			w.outlast(partialFaults[w.intN(len(partialFaults))], w.victim, slowestPartialRecovery)
			w.settle()
		}
	}
}

// fault is a kind of fault. inject returns when it is over.
type fault struct {
	name   string
	weight int
	inject func(*world)
}

var allFaults = []fault{
	{"isolate", 12, (*world).isolateOne},
	{"one-way", 6, (*world).oneWay},
	{"minority", 6, (*world).partitionMinority},
	{"ring", 5, (*world).ring},
	{"flap", 8, (*world).flap},
	{"lossy network", 8, (*world).lossyNetwork},
	{"crash", 10, (*world).crashSome},
	{"crash all", 4, (*world).crashAll},
	{"pause", 10, (*world).pauseOne},
	{"pause all", 4, (*world).pauseAll},
	{"slow disk", 6, (*world).slowDisk},
	{"slow leader", 6, (*world).slowLeader},
	{"hung disk", 3, (*world).hungDisk},
	{"failing disk", 5, (*world).failingDisk},
	{"full disk", 4, (*world).fullDisk},
	{"lost disk", 3, (*world).lostDisk},
	{"transfer", 8, (*world).transfer},
	{"replace", 4, (*world).replaceMember},
	{"held connection", 8, (*world).holdConnection},
	{"held messages", 8, (*world).holdMessages},
	{"election burst", 6, (*world).electionBurst},
	{"slow apply", 8, (*world).slowApply},
	{"triggered faults", 12, (*world).triggeredFaults},
	{"partial connectivity", 8, (*world).partialConnectivity},
	{"distant node", 6, (*world).distantNode},
	{"all disks slow", 4, (*world).slowDisks},
	{"wrong clocks", 8, (*world).wrongClocks},
}

// choose returns one of the run's faults, by weight.
func (w *world) choose() fault {
	sum := 0
	for _, f := range w.opts.faults {
		sum += f.weight
	}
	for i, at := 0, w.intN(sum); ; i++ {
		if at -= w.opts.faults[i].weight; at < 0 {
			return w.opts.faults[i]
		}
	}
}

// victim returns the leader half of the time, and otherwise a random machine.
func (w *world) victim() *machine {
	if w.intN(2) == 0 {
		return w.leader()
	}
	return w.pick()
}

// letFaultLast sleeps for a random time.
func (w *world) letFaultLast() { time.Sleep(w.between(200*time.Millisecond, 8*time.Second)) }

// cut blocks the link in one direction until restoreLink is called.
func (w *world) cut(from, to *machine) {
	r := link{cut: true, refused: w.intN(2) == 0}
	w.net.set(from.addr, to.addr, r)
	if r.refused {
		w.net.reset(from.addr, to.addr)
	}
}

func (w *world) restoreLink(from, to *machine) { w.net.set(from.addr, to.addr, link{}) }

func (w *world) both(a, b *machine, f func(from, to *machine)) { f(a, b); f(b, a) }

func (w *world) isolateOne() {
	m := w.victim()
	over := w.fault("isolate", "%s", m.name)
	defer over()
	defer w.partition(m)()
	w.letFaultLast()
}

// partition cuts m off from all other machines until heal is called.
func (w *world) partition(m *machine) (heal func()) {
	forAll := func(f func(from, to *machine)) {
		for _, o := range w.machines {
			if o != m {
				w.both(m, o, f)
			}
		}
	}
	forAll(w.cut)
	return func() { forAll(w.restoreLink) }
}

func (w *world) oneWay() {
	m := w.victim()
	out := w.intN(2) == 0
	over := w.fault("one-way", "%s, its own messages are lost: %v", m.name, out)
	defer over()
	for _, o := range w.machines {
		switch {
		case o == m || w.intN(4) == 0:
		case out:
			w.cut(m, o)
			defer w.restoreLink(m, o)
		default:
			w.cut(o, m)
			defer w.restoreLink(o, m)
		}
	}
	w.letFaultLast()
}

func (w *world) partitionMinority() {
	few := w.some(w.minority())
	in := map[*machine]bool{}
	for _, m := range few {
		in[m] = true
	}
	over := w.fault("minority", "a minority with %s is partitioned", few[0].name)
	defer over()
	for i, a := range w.machines {
		for _, b := range w.machines[i+1:] {
			if in[a] != in[b] {
				w.both(a, b, w.cut)
				defer w.both(a, b, w.restoreLink)
			}
		}
	}
	w.letFaultLast()
}

// ring leaves each machine connected only to its neighbours. Of three machines, it disconnects one
// pair.
func (w *world) ring() {
	all := w.some(len(w.machines))
	over := w.fault("ring", "begins with %s", all[0].name)
	defer over()
	for i, a := range all {
		for k := i + 1; k < len(all); k++ {
			far := k-i > 1 && (i != 0 || k != len(all)-1 || len(all) == 3)
			if far {
				w.both(a, all[k], w.cut)
				defer w.both(a, all[k], w.restoreLink)
			}
		}
	}
	w.letFaultLast()
}

func (w *world) flap() {
	m := w.victim()
	over := w.fault("flap", "%s", m.name)
	defer over()
	for range 2 + w.intN(8) {
		heal := w.partition(m)
		time.Sleep(w.between(50*time.Millisecond, 1500*time.Millisecond))
		heal()
		time.Sleep(w.between(50*time.Millisecond, 1500*time.Millisecond))
	}
}

// lossyNetwork drops, duplicates and delays messages on all links.
func (w *world) lossyNetwork() {
	r := link{drop: float64(w.intN(30)) / 100, duplicate: float64(w.intN(20)) / 100, delay: w.between(time.Millisecond, 300*time.Millisecond)}
	if w.intN(4) == 0 {
		r.delay = w.between(time.Millisecond, 2*time.Second)
	}
	over := w.fault("lossy network", "%.0f %% lost, %.0f %% duplicated, up to %v late", 100*r.drop, 100*r.duplicate, r.delay)
	defer over()
	for _, a := range w.machines {
		for _, b := range w.machines {
			if a != b {
				w.net.set(a.addr, b.addr, r)
				defer w.restoreLink(a, b)
			}
		}
	}
	w.letFaultLast()
}

// down kills the process of m, and restarts it after a while.
func (w *world) down(m *machine, downtime time.Duration) {
	l, _ := m.current()
	w.kill(l, errors.New("killed"))
	time.Sleep(downtime)
	w.revive(m)
}

// revive starts a process on m unless one is running.
func (w *world) revive(m *machine) {
	m.reviving.Lock()
	defer m.reviving.Unlock()
	if l, _ := m.current(); l.isDead() {
		w.start(m)
	}
}

func (w *world) crashSome() {
	var ends sync.WaitGroup
	var over []func()
	victims := w.some(1 + w.intN(w.minority()))
	victims[0] = w.victim()
	for _, m := range victims {
		over = append(over, w.fault("crash", "%s", m.name))
		ends.Go(func() { w.down(m, w.between(50*time.Millisecond, longestDown)) })
	}
	ends.Wait()
	for _, f := range over {
		f()
	}
}

func (w *world) crashAll() {
	over := w.fault("crash all", "")
	defer over()
	var ends sync.WaitGroup
	for _, m := range w.machines {
		l, _ := m.current()
		w.kill(l, errors.New("killed"))
	}
	for _, m := range w.machines {
		ends.Go(func() {
			time.Sleep(w.between(50*time.Millisecond, longestDown))
			w.revive(m)
		})
	}
	ends.Wait()
}

func (w *world) pause(m *machine) {
	l, _ := m.current()
	d := w.between(shortestPause, time.Second)
	if w.intN(3) == 0 {
		d = w.between(time.Second, longestPause)
	}
	over := w.fault("pause", "%s for %v", m.name, d)
	defer over()
	l.freeze()
	time.Sleep(d)
	l.unfreeze()
}

// pausedLeader pauses the leader of a healthy cluster, leaving its connections open. Requests to
// other nodes must wait only for an election, not for the leader. The bound allows for one split
// vote, and for the distance.
func (w *world) pausedLeader() {
	w.net.awaitDelayed() // a delayed message would pass for a sign of life from the leader
	m := w.leader()
	over := w.fault("paused leader", "%s", m.name)
	defer over()
	for _, o := range w.machines { // let nodes that have just restarted catch up
		if n := w.serving(o); n != nil {
			ctx, cancel := within(clientTimeout)
			_ = n.Read(ctx, func(*locktable.Table, locktable.Time) {})
			cancel()
		}
	}
	l, _ := m.current()
	l.freeze()
	defer l.unfreeze()
	w.judged("L2", "paused leaders")
	bound := w.opts.timing.Election*9/2 + 200*time.Millisecond + w.waitForClockOf(m) + w.opts.layout.failoverDelay()
	for begin := time.Now(); time.Since(begin) < 8*time.Second; time.Sleep(w.between(time.Millisecond, 100*time.Millisecond)) {
		o, asked := w.other(m), time.Now()
		if n := w.serving(o); n == nil || !w.canWrite(n) || time.Since(asked) > bound {
			w.violated("L2", "%s has not written anything for %v while %s was paused", o.name, time.Since(asked), m.name)
			return
		}
	}
}

func (w *world) pauseOne() { w.pause(w.victim()) }

func (w *world) pauseAll() {
	var ends sync.WaitGroup
	for _, m := range w.machines {
		ends.Go(func() { w.pause(m) })
	}
	ends.Wait()
}

func (w *world) slowDisk() {
	m := w.victim()
	slow := w.between(10*time.Millisecond, 2*time.Second)
	over := w.fault("slow disk", "%s, up to %v", m.name, slow)
	defer over()
	_, d := m.current()
	d.change(func() { d.slow = slow })
	w.letFaultLast()
	if w.intN(3) == 0 {
		w.down(m, w.between(50*time.Millisecond, longestDown))
	}
	d.change(func() { d.slow = 0 })
}

// slowLeader slows down the leader's disk while a minority is partitioned, and then crashes the
// leader. The followers that have its latest entries are partitioned next, so it must continue with
// those that do not. Everything that it acknowledged must therefore be on its own disk.
func (w *world) slowLeader() {
	m := w.leader()
	slow := w.between(100*time.Millisecond, 2*time.Second)
	var behind, ahead []*machine
	for _, o := range w.some(len(w.machines)) {
		switch {
		case o == m:
		case len(behind) < w.minority():
			behind = append(behind, o)
		default:
			ahead = append(ahead, o)
		}
	}
	over := w.fault("slow leader", "%s writes up to %v late, without %s, and then with it", m.name, slow, behind[0].name)
	defer over()
	forEachLink := func(some []*machine, f func(from, to *machine)) {
		for _, a := range some {
			for _, b := range w.machines {
				if a != b {
					w.both(a, b, f)
				}
			}
		}
	}
	_, d := m.current()
	d.change(func() { d.slow = slow })
	// the crash below resets the disk only if a process is running
	defer d.change(func() { d.slow = 0 })
	forEachLink(behind, w.cut)
	time.Sleep(w.between(500*time.Millisecond, 5*time.Second))
	forEachLink(behind, w.restoreLink)
	forEachLink(ahead, w.cut)
	w.down(m, w.between(50*time.Millisecond, time.Second))
	w.letFaultLast()
	forEachLink(ahead, w.restoreLink)
}

// hungDisk hangs a disk until the process notices and exits.
func (w *world) hungDisk() {
	m := w.victim()
	over := w.fault("hung disk", "%s", m.name)
	defer over()
	l, d := m.current()
	d.change(func() { d.hangs = true })
	select {
	case <-l.dead:
	case <-time.After(2 * hangTimeout):
		d.change(func() {
			d.hangs = false
			if len(d.pending) > 0 && time.Since(d.pending[0].started) > hangTimeout*5/4 {
				w.violated("hung disk", "%s keeps running with a disk that hangs", m.name)
			}
		})
	}
	time.Sleep(w.between(50*time.Millisecond, longestDown))
	w.revive(m)
}

// failingDisk fails one write, after which the process must exit.
func (w *world) failingDisk() {
	m := w.victim()
	over := w.fault("failing disk", "%s", m.name)
	defer over()
	l, d := m.current()
	before := 0
	d.change(func() { d.broken, before = true, d.failed })
	select {
	case <-l.dead:
	case <-time.After(20 * time.Second):
		used := false
		d.change(func() { used, d.broken = d.failed > before, false })
		if used && !l.isDead() {
			w.violated("failed write", "%s keeps running after a write has failed", m.name)
		}
	}
	time.Sleep(w.between(50*time.Millisecond, longestDown))
	w.revive(m)
}

// fullDisk fills one disk, and sometimes others too.
func (w *world) fullDisk() {
	victims := append(w.some(w.intN(len(w.machines)+1)), w.victim())
	over := w.fault("full disk", "%s and up to %d others", victims[len(victims)-1].name, len(victims)-1)
	defer over()
	for _, m := range victims {
		_, d := m.current()
		d.change(func() { d.full = true })
		defer d.change(func() { d.full = false })
	}
	w.letFaultLast()
}

func (w *world) transfer() {
	m := w.pick()
	over := w.fault("transfer", "asked of %s", m.name)
	defer over()
	if n := w.serving(m); n != nil {
		to := ""
		if w.intN(2) == 0 {
			to = w.pick().name
		}
		if err := n.Transfer(to); err == nil {
			w.count.add("transfers done", 1)
		}
	}
}

func (w *world) serving(m *machine) *node.Node {
	l, _ := m.current()
	if l == nil || l.isDead() || l.awaitRunning(nil) != nil {
		return nil
	}
	return l.running()
}

// change calls f with the disk locked.
func (d *disk) change(f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f()
}
