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

	"github.com/doubledutch-lock/doubledutch/test/document"
	"github.com/doubledutch-lock/doubledutch/test/harness"
	"github.com/doubledutch-lock/doubledutch/test/prereq"
)

// relay is a test in which one lock goes round between programs in five languages, over all protocols and three nodes, while leaders are
// killed.
//
// The test is the referee. A program prints "ready" when it wants a turn, "in" when it has the lock and "out" before it gives it back. After each
// line it waits for an answer. So the referee reads lines in the order in which things happen, and an "in" between the "in" and the "out" of
// another program means that two were inside together.
//
// That is the server's fault only if every program leaves before its lock can end. Inside, a program asks the server for something and says "in"
// again, as long as the answer is "stay":
//
//   - The lock of a MySQL client ends with the connection. When its node is killed, the next request fails at once, and the program says "out"
//     before it connects again. The server gives the lock to nobody else until the session has expired, some seconds later.
//   - All others have a key, and a lifetime that they count from before their request. They go on at another node, and say "out" when the time is over.
//     The server counts from later on, and adds the time in which nobody leads.
//
// So only a program that stands still for seconds between two lines can be accused wrongly.
//
// A client that asks again and again never finds the lock free while others queue for it, so whoever is two turns ahead has to rest.
type relay struct {
	*testing.T
	nodes        []*node
	participants []*participant
	idle         []*participant // who wait for a turn
	inside       *participant   // who has the lock, or nil
	since        time.Time
	victims      []*participant // during whose turns the leader is yet to be killed
	dead         *node          // the last one, until the lock has gone on
	died         time.Time
}

const (
	turnsBetween = 3 // that each program has, at least, before the first kill and after each
	checks       = 5 // how often a program says that it is in
)

// participant is a program that takes part.
type participant struct {
	name    string
	argv    []string
	replies io.WriteCloser
	turns   []int // before the first kill, and after each
	checks  int
}

// line is what a program has said, or "" for its end.
type line struct {
	from *participant
	text string
	err  error
}

func TestRelay(t *testing.T) {
	for _, needed := range []string{python()[0], "clients/node_modules", "clients/java/target/jars"} {
		if _, err := os.Stat(needed); err != nil {
			prereq.Missing(t, needed+": run make protocol-clients")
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
		{name: "bash, original and Terraform", argv: []string{"bash", "relay/relay.sh"}},
	}
	for _, p := range participants {
		p.turns = []int{0}
	}
	r := &relay{T: t, nodes: startNodes(t), participants: participants, victims: participants[:2]}
	r.run()
	for _, p := range participants {
		t.Logf("%-30s %v turns", p.name, p.turns)
	}
}

// run lets all programs have their turns, and returns when they have ended.
func (r *relay) run() {
	ctx, cancel := context.WithTimeout(r.Context(), 3*document.Patience)
	defer cancel()
	lines := make(chan line, 2*len(r.participants)) // nobody says more before an answer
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
				r.Fatalf("%s ended after %v turns: %v", l.from.name, l.from.turns, l.err)
			}
		default:
			r.Fatalf("%s says %q", l.from.name, l.text)
		}
		r.wake()
	}
}

// hostsFor returns the addresses of all nodes, the leader first for the first program, and for each next one another.
func (r *relay) hostsFor(i int) (hosts []string) {
	leader := slices.Index(r.nodes, r.leader())
	for j := range r.nodes {
		hosts = append(hosts, r.nodes[(leader+i+j)%len(r.nodes)].host)
	}
	return hosts
}

// enter answers a program that says that it has the lock.
func (r *relay) enter(p *participant) {
	if r.inside != p {
		if r.inside != nil {
			r.Fatalf("%s came in while %s was inside, for %v", p.name, r.inside.name, time.Since(r.since))
		}
		r.inside, r.since, p.checks = p, time.Now(), 0
		p.turns[len(p.turns)-1]++
		if r.dead != nil {
			r.Logf("the next one came in %v after the end of the leader", time.Since(r.died).Round(time.Millisecond))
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

// killLeader kills the leader while a program is inside.
func (r *relay) killLeader() {
	for _, n := range r.nodes {
		n.await(r.T, isReady(n.host))
	}
	r.dead, r.died = r.leader(), time.Now()
	r.dead.KillAll()
	r.Logf("%s, which led, was killed while this was inside: %s", r.dead.name, r.victims[0].name)
	r.victims = r.victims[1:]
	for _, p := range r.participants {
		p.turns = append(p.turns, 0)
	}
}

// fewest is how many turns each program has had, at least, since the last kill.
func (r *relay) minTurns() int {
	fewest := r.participants[0].turns
	for _, p := range r.participants {
		if n := len(p.turns) - 1; p.turns[n] < fewest[n] {
			fewest = p.turns
		}
	}
	return fewest[len(fewest)-1]
}

// wake lets those begin a turn who are not ahead of the others, or ends all when it is over.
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

// start starts the program with the addresses of all nodes, and passes on what it says.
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
