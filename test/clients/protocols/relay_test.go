//go:build linux && clients

package protocols

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/document"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// relay passes one lock between programs in five languages, over all protocols and three nodes,
// while leaders are killed.
//
// A program prints "ready" when it wants a turn, "in" when it holds the lock, and "out" before it
// releases the lock. After each line it waits for the test's reply, so the test sees the events in
// order. An "in" between the "in" and the "out" of another program violates mutual exclusion.
//
// That is the server's fault only if every program leaves before its lease can end. While it holds
// the lock, a program alternates between a request to the server and another "in", for as long as
// the reply is "stay":
//
//   - A MySQL client's lock ends with its connection. When its node is killed, the next request
//     fails immediately, and the program prints "out" before it reconnects. The lock is not granted
//     again until the session expires, seconds later.
//   - The other clients count their TTL from before the acquire. They fail over to another node,
//     and print "out" when the TTL is over. The server starts counting later, and adds the time
//     without a leader.
//
// A false failure therefore requires a program to stall for seconds between two lines.
//
// So that clients that poll get their turns, a program that is two turns ahead of the others
// pauses.
type relay struct {
	*testing.T
	nodes        []*node
	participants []*participant
	idle         []*participant // waiting for a turn
	inside       *participant   // the lock's holder, or nil
	since        time.Time
	victims      []*participant // the leader is still to be killed during a turn of each
	dead         *node          // the killed leader, until the lock has passed on
	died         time.Time
}

const (
	turnsBetween = 3 // minimum turns of each program before the first kill and after each kill
	checks       = 5 // how often a program prints "in" per turn
)

// participant is one of the programs.
type participant struct {
	name    string
	argv    []string
	replies io.WriteCloser
	turns   []int // before the first kill, and after each kill
	checks  int
}

// line is a line of a program's output. The text is empty when the program has exited.
type line struct {
	from *participant
	text string
	err  error
}

func TestRelay(t *testing.T) {
	for _, needed := range []string{python()[0], "clients/node_modules", "clients/java/target/jars"} {
		if _, err := os.Stat(needed); err != nil {
			prereq.Missing(t, needed+": run tools/install protocol-clients")
		}
	}
	inGo := filepath.Join(t.TempDir(), "relay")
	if out, err := exec.Command("go", "build", "-o", inGo, "./clients/relay").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	participants := []*participant{
		{name: "Python, MySQL", argv: python("relay/relay.py")},
		{name: "Java, Redis", argv: java("Relay")},
		{name: "Go, HTTP", argv: []string{inGo}},
		{name: "JavaScript, Redis", argv: []string{"node", "relay/relay.mjs"}},
		{name: "bash, text API and Terraform", argv: []string{"bash", "relay/relay.sh"}},
	}
	for _, p := range participants {
		p.turns = []int{0}
	}
	r := &relay{T: t, nodes: startNodes(t, "--max-ttl", "5s"), participants: participants, victims: participants[:2]}
	r.run()
	for _, p := range participants {
		t.Logf("%-30s %v turns", p.name, p.turns)
	}
}

// run gives all programs their turns, and waits until they have exited.
func (r *relay) run() {
	ctx, cancel := context.WithTimeout(r.Context(), 3*document.Timeout)
	defer cancel()
	lines := make(chan line, 2*len(r.participants)) // a program waits for a reply after each line
	for i, p := range r.participants {
		if err := p.start(ctx, r.hostsFor(i), lines); err != nil {
			r.Fatal(err)
		}
	}
	for running := len(r.participants); running > 0; {
		l := <-lines
		switch l.text {
		case "ready":
			r.idle = append(r.idle, l.from)
		case "in":
			r.enter(l.from)
		case "out":
			r.inside = nil
			l.from.reply("go")
		case "":
			if running--; l.err != nil {
				r.Fatalf("%s exited after %v turns: %v", l.from.name, l.from.turns, l.err)
			}
		default:
			r.Fatalf("%s printed the unexpected line %q", l.from.name, l.text)
		}
		r.wake()
	}
}

// hostsFor returns all hosts, rotated so that the first program starts at the leader and each
// further one at the next node.
func (r *relay) hostsFor(i int) (hosts []string) {
	leader := slices.Index(r.nodes, leaderOf(r.T, r.nodes))
	for j := range r.nodes {
		hosts = append(hosts, r.nodes[(leader+i+j)%len(r.nodes)].host)
	}
	return hosts
}

// enter handles a program's report that it holds the lock.
func (r *relay) enter(p *participant) {
	if r.inside != p {
		if r.inside != nil {
			r.Fatalf("%s acquired the lock while %s had held it for %v", p.name, r.inside.name, time.Since(r.since))
		}
		r.inside, r.since, p.checks = p, time.Now(), 0
		p.turns[len(p.turns)-1]++
		if r.dead != nil {
			r.Logf("the lock passed on %v after the leader was killed", time.Since(r.died).Round(time.Millisecond))
			r.dead.server = launch(r.T, r.dead.argv...)
			r.dead = nil
		}
	}
	if p.checks++; p.checks == 2 && len(r.victims) > 0 && p == r.victims[0] && r.minTurns() >= turnsBetween {
		r.killLeader()
	}
	if p.checks < checks {
		p.reply("stay")
	} else {
		p.reply("go")
	}
}

// killLeader kills the leader while a program holds the lock.
func (r *relay) killLeader() {
	for _, n := range r.nodes {
		n.await(r.T, isReady(n.host))
	}
	r.dead, r.died = leaderOf(r.T, r.nodes), time.Now()
	r.dead.KillAll()
	r.Logf("killed the leader %s while this program held the lock: %s", r.dead.name, r.victims[0].name)
	r.victims = r.victims[1:]
	for _, p := range r.participants {
		p.turns = append(p.turns, 0)
	}
}

// minTurns returns the fewest turns that any program has had since the last kill.
func (r *relay) minTurns() int {
	fewest := r.participants[0].turns
	for _, p := range r.participants {
		if n := len(p.turns) - 1; p.turns[n] < fewest[n] {
			fewest = p.turns
		}
	}
	return fewest[len(fewest)-1]
}

// wake lets the idle programs that are not ahead start a turn, or stops them all at the end.
func (r *relay) wake() {
	over := len(r.victims) == 0 && r.minTurns() >= turnsBetween
	r.idle = slices.DeleteFunc(r.idle, func(p *participant) bool {
		switch {
		case over:
			_ = p.replies.Close()
		case p.turns[len(p.turns)-1] < r.minTurns()+2:
			p.reply("go")
		default:
			return false
		}
		return true
	})
}

func (p *participant) reply(text string) { _, _ = fmt.Fprintln(p.replies, text) }

// start starts the program with the given hosts, and forwards its output to lines.
func (p *participant) start(ctx context.Context, hosts []string, lines chan<- line) error {
	cmd := exec.CommandContext(ctx, p.argv[0], append(p.argv[1:len(p.argv):len(p.argv)], hosts...)...)
	cmd.Dir, cmd.WaitDelay = "clients", time.Second
	cmd.Env = append(document.Environment(), "PYTHONDONTWRITEBYTECODE=1")
	var stderr harness.Output
	cmd.Stderr = &stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if p.replies, err = cmd.StdinPipe(); err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	go func() {
		for output := bufio.NewScanner(out); output.Scan(); {
			lines <- line{from: p, text: output.Text()}
		}
		if err := cmd.Wait(); err != nil {
			lines <- line{from: p, err: fmt.Errorf("%w: %s", err, stderr.String())}
			return
		}
		lines <- line{from: p}
	}()
	return nil
}
