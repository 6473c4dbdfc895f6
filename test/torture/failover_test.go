//go:build linux && torture

package torture

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/delay"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

var (
	compareRounds = flag.Int("torture.compare", 0, "number of rounds in which to measure failover time and CPU per cycle")
	compareWith   = flag.String("torture.beside", "", "another doubledutch binary to measure in alternating rounds")
	compareRTT    = flag.Duration("torture.rtt", 0, "with -torture.compare, the round trip between the nodes, which then use --cluster-timing wan")
	compareTLS    = flag.Bool("torture.tls", false, "with -torture.compare, use TLS between the nodes")
)

// TestCompare is a benchmark: it prints the pauses that clients see when the leader fails, and the
// nodes' CPU time per operation. It asserts nothing about the figures.
func TestCompare(t *testing.T) {
	if *compareRounds == 0 {
		t.Skip("SKIP: no -torture.compare")
	}
	compareVersions(t, *compareRounds, func(t *testing.T, c *contender, this string) { c.measure(t, this) })
}

// compareVersions measures this version and any other binary in alternating rounds, and prints the
// figures. measure also gets the path of this version's binary.
func compareVersions(t *testing.T, rounds int, measure func(t *testing.T, c *contender, this string)) {
	this := harness.Binary(t)
	all := []*contender{{name: "this version", program: this, figures: map[string][]float64{}}}
	if *compareWith != "" {
		all = append(all, &contender{name: "other binary", program: *compareWith, figures: map[string][]float64{}})
	}
	for round := range rounds {
		for _, c := range all {
			t.Run(fmt.Sprint("round ", round+1, " of ", c.name), func(t *testing.T) { measure(t, c, this) })
		}
	}
	fmt.Print(table(all))
}

// contender is a server binary and its measurements.
type contender struct {
	name, program string
	figures       map[string][]float64 // by table row
	rows          []string             // in the order of their first figures
}

// The rows of the table.
const (
	rowKilled  = "leader killed: longest time without a grant, ms"
	rowStopped = "leader shut down: longest time without a grant, ms"
	rowPaused  = "leader paused for %v: longest time without a grant, ms"
	rowStalled = "leader changes in %d stalls of %v"
	rowOne     = "CPU of all nodes per acquire/release cycle, one client at a follower, µs"
	rowMany    = "CPU of all nodes per acquire/release cycle, 64 clients across all nodes, µs"
	rowHandOff = "CPU of all nodes per hand-off among 32 clients, µs"
)

func (c *contender) note(row string, figure float64) {
	if c.figures[row] == nil {
		c.rows = append(c.rows, row)
	}
	c.figures[row] = append(c.figures[row], figure)
}

func table(all []*contender) string {
	var b strings.Builder
	b.WriteString("\n| median (lowest–highest) |")
	for _, c := range all {
		b.WriteString(" " + c.name + " |")
	}
	b.WriteString("\n|---|" + strings.Repeat("---|", len(all)) + "\n")
	for _, row := range all[0].rows {
		b.WriteString("| " + row + " |")
		for _, c := range all {
			f := slices.Sorted(slices.Values(c.figures[row]))
			if len(f) == 0 {
				b.WriteString(" |")
				continue
			}
			fmt.Fprintf(&b, " %.0f (%.0f–%.0f) |", f[len(f)/2], f[0], f[len(f)-1])
		}
		b.WriteString("\n")
	}
	return b.String()
}

// localCluster is a three-node cluster on loopback.
type localCluster struct {
	t         *testing.T
	dir       string
	argv      [][]string
	processes []*harness.Process
	urls      []string
	redis     []string // the addresses of the Redis ports
	outages   int      // measured so far
}

// A failoverPlan says how often a round makes the leader fail, and for how long.
type failoverPlan struct {
	timing                      string // the value of --cluster-timing
	kills, stops, hangs, stalls int
	window                      time.Duration // how long the client is watched after a kill or a stop
	hang                        time.Duration
	stallLengths                []time.Duration
}

var (
	lanPlan = failoverPlan{
		timing: "lan", kills: 5, stops: 2, hangs: 1, stalls: 10, window: 3 * time.Second, hang: 8 * time.Second,
		stallLengths: []time.Duration{350 * time.Millisecond, 600 * time.Millisecond},
	}
	wanPlan = failoverPlan{
		timing: "wan", kills: 3, stops: 3, hangs: 3, stalls: 5, window: 6 * time.Second, hang: 10 * time.Second,
		stallLengths: []time.Duration{1800 * time.Millisecond},
	}
)

func chosenPlan() failoverPlan {
	if *compareRTT > 0 {
		return wanPlan
	}
	return lanPlan
}

// measure runs one round on a new cluster. bench is the binary that generates the load.
func (c *contender) measure(t *testing.T, bench string) {
	p, plan := newLocalCluster(t, c.program, *compareRTT), chosenPlan()
	for _, f := range []struct {
		row   string
		times int
		lose  func(leader int)
	}{
		{rowKilled, plan.kills, func(leader int) { p.processes[leader].KillAll() }},
		{rowStopped, plan.stops, func(leader int) { _ = p.processes[leader].Signal(syscall.SIGTERM) }},
	} {
		for range f.times {
			leader := p.leader()
			c.note(f.row, p.longestPause(leader, plan.window, func() { f.lose(leader) }))
			if _, err := p.processes[leader].Exit(startTimeout); err != nil {
				t.Fatal(err)
			}
			p.start(leader)
		}
	}
	for range plan.hangs {
		leader := p.leader()
		c.note(fmt.Sprintf(rowPaused, plan.hang), p.longestPause(leader, plan.hang+time.Second, func() { p.stall(leader, plan.hang) }))
	}
	for _, d := range plan.stallLengths {
		before := leaderChanges(p.dir)
		for range plan.stalls {
			p.stall(p.leader(), d)
			time.Sleep(time.Second) // enough for an election to finish
		}
		c.note(fmt.Sprintf(rowStalled, plan.stalls, d), float64(leaderChanges(p.dir)-before))
	}
	if *compareRTT > 0 {
		return // with so few operations per second, the CPU time would only measure an idle cluster
	}
	follower := p.urls[(p.leader()+1)%nodeCount]
	c.note(rowOne, p.cost(bench, "pairs", "-c", "1", "--server", follower))
	c.note(rowMany, p.cost(bench, "pairs", "-c", "64", "--server", strings.Join(p.urls, ",")))
	c.note(rowHandOff, p.cost(bench, "handoff", "-c", "32", "--server", strings.Join(p.urls, ",")))
}

// newLocalCluster starts three nodes, which are roundTrip apart.
func newLocalCluster(t *testing.T, program string, roundTrip time.Duration) *localCluster {
	p := &localCluster{t: t, dir: t.TempDir(), processes: make([]*harness.Process, nodeCount)}
	at := harness.FreeAddresses(3 * nodeCount)
	peers, addresses := at[:nodeCount], at[nodeCount:2*nodeCount]
	advertised := peers
	if roundTrip > 0 {
		advertised = at[2*nodeCount:]
		p.startProxies(advertised, peers, roundTrip)
	}
	p.redis = harness.FreeAddresses(nodeCount)
	var members []string
	for i := range nodeCount {
		members = append(members, fmt.Sprintf("n%d=%s", i+1, advertised[i]))
	}
	for i := range nodeCount {
		addr := addresses[i]
		p.urls = append(p.urls, "http://"+addr)
		p.argv = append(p.argv, []string{
			program, "serve", "--name", fmt.Sprintf("n%d", i+1), "--listen", addr, "--cluster-listen", peers[i], "--cluster", strings.Join(members, ","),
			"--data-dir", filepath.Join(p.dir, fmt.Sprintf("data%d", i+1)), "--log-format", "json", "--quiet", "--cluster-timing", chosenPlan().timing,
			"--redis-listen", p.redis[i],
		})
	}
	if *compareTLS {
		p.useTLS(program)
	}
	t.Cleanup(func() {
		for _, r := range p.processes {
			if r != nil {
				r.KillAll()
			}
		}
	})
	for i := range nodeCount {
		p.run(i)
	}
	for i := range nodeCount {
		p.await(i)
	}
	return p
}

// startProxies puts each peer port behind a delay, at its advertised address.
func (p *localCluster) startProxies(advertised, peers []string, roundTrip time.Duration) {
	for i, addr := range advertised {
		l, err := net.Listen("tcp", addr)
		if err != nil {
			p.t.Fatal(err)
		}
		p.t.Cleanup(func() { _ = l.Close() })
		go delay.Serve(l, peers[i], roundTrip)
	}
}

// useTLS creates certificates for the peer ports, and adds them to the command lines.
func (p *localCluster) useTLS(program string) {
	dir := filepath.Join(p.dir, "certs")
	if _, err := run(program, "cluster", "certs", dir, "n1", "n2", "n3"); err != nil {
		p.t.Fatal(err)
	}
	for i := range p.argv {
		own := filepath.Join(dir, fmt.Sprint("n", i+1))
		p.argv[i] = append(p.argv[i], "--cluster-cert", own+".pem", "--cluster-key", own+"-key.pem", "--cluster-ca", filepath.Join(dir, "ca.pem"))
	}
}

func (p *localCluster) run(i int) {
	log, err := os.OpenFile(filepath.Join(p.dir, fmt.Sprintf("n%d.log", i+1)), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		p.t.Fatal(err)
	}
	defer func() { _ = log.Close() }()
	if p.processes[i], err = harness.Start(harness.Command{Argv: p.argv[i], Stdout: log, Stderr: log}); err != nil {
		p.t.Fatal(err)
	}
}

func (p *localCluster) await(i int) {
	err := eventually(startTimeout, func() error { _, err := get(p.urls[i] + "/readyz"); return err })
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *localCluster) start(i int) {
	p.run(i)
	p.await(i)
}

var localClient = &http.Client{Timeout: 15 * time.Second}

func get(url string) (string, error) {
	resp, err := localClient.Get(url)
	if err != nil {
		return "", err
	}
	defer func() { _ = resp.Body.Close() }()
	b, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = errors.New(resp.Status)
	}
	return string(b), err
}

// leader waits until all nodes name the same leader, and returns its index.
func (p *localCluster) leader() (leader int) {
	err := eventually(startTimeout, func() error {
		leader = -1
		for _, url := range p.urls {
			s, err := get(url + "/v1/cluster")
			var v view
			if err == nil {
				err = json.Unmarshal([]byte(s), &v)
			}
			i := slices.Index([]string{"n1", "n2", "n3"}, v.Leader)
			if err != nil || i < 0 || leader >= 0 && i != leader {
				return errNotYet
			}
			leader = i
		}
		return nil
	})
	if err != nil {
		p.t.Fatal(err)
	}
	return leader
}

func (p *localCluster) stall(i int, d time.Duration) {
	_ = p.processes[i].Signal(syscall.SIGSTOP)
	time.Sleep(d)
	_ = p.processes[i].Signal(syscall.SIGCONT)
}

// longestPause calls lose to make the leader fail, and returns the longest time without a grant, in
// milliseconds, that a client of a follower sees during the following period.
func (p *localCluster) longestPause(leader int, within time.Duration, lose func()) float64 {
	url := p.urls[(leader+1)%nodeCount]
	p.outages++ // an earlier one may have left a lock held
	acquire := func(attempt int) (release func(), err error) {
		lock := fmt.Sprintf("/pause-%d-%d", p.outages, attempt)
		key, err := get(url + "/getLock" + lock)
		return func() { _, _ = get(url + "/releaseLock" + lock + "/" + key) }, err // may fail with the leader
	}
	longest, stop := make(chan time.Duration, 1), make(chan struct{})
	go func() { longest <- longestGap(stop, acquire) }()
	time.Sleep(200*time.Millisecond + *compareRTT*10) // let the client get some grants first
	begin := time.Now()
	lose()
	time.Sleep(time.Until(begin.Add(within)))
	close(stop)
	return float64(<-longest) / float64(time.Millisecond)
}

// longestGap acquires and releases locks until stop is closed, and returns the longest time without
// a grant. That includes the time since the last one, or a failover that never completed would have
// the best figure.
func longestGap(stop <-chan struct{}, acquire func(attempt int) (release func(), err error)) time.Duration {
	var longest time.Duration
	lastGrant := time.Now()
	for attempt := 0; ; attempt++ {
		select {
		case <-stop:
			return max(longest, time.Since(lastGrant))
		default:
		}
		if release, err := acquire(attempt); err == nil {
			longest, lastGrant = max(longest, time.Since(lastGrant)), time.Now()
			release()
		}
	}
}

func TestLongestGapCountsAnOutageThatHasNotEnded(t *testing.T) {
	const window, step = 3050 * time.Millisecond, 100 * time.Millisecond // 31 attempts
	for _, c := range []struct {
		name  string
		fails func(attempt int) bool
		want  time.Duration
	}{
		{"no outage", func(int) bool { return false }, step},
		{"an outage that ends", func(i int) bool { return 2 <= i && i < 6 }, 5 * step},
		{"an outage that does not end", func(i int) bool { return i >= 2 }, 29 * step},
		{"a long outage, and a short one at the end", func(i int) bool { return i < 9 || i >= 29 }, 10 * step},
		{"no grant at all", func(int) bool { return true }, 31 * step},
	} {
		synctest.Test(t, func(t *testing.T) {
			stop := make(chan struct{})
			time.AfterFunc(window, func() { close(stop) })
			got := longestGap(stop, func(attempt int) (func(), error) {
				time.Sleep(step)
				if c.fails(attempt) {
					return nil, errNotYet
				}
				return func() {}, nil
			})
			if got != c.want {
				t.Errorf("%s: got %v, want %v", c.name, got, c.want)
			}
		})
	}
}

// cost runs a `doubledutch bench` workload and returns the CPU time of all nodes per operation, in
// microseconds.
func (p *localCluster) cost(bench string, args ...string) float64 {
	args = append([]string{"bench"}, args...)
	args = append(args, "--duration", "3s", "--json")
	for _, r := range p.processes {
		pid, err := r.Pid()
		if err != nil {
			p.t.Fatal(err)
		}
		args = append(args, "--server-pid", fmt.Sprint(pid))
	}
	out, err := exec.Command(bench, args...).Output()
	var report struct {
		Phases []struct {
			Operations int     `json:"operations"`
			ServerCPU  float64 `json:"server_cpu"`
		} `json:"phases"`
	}
	if err == nil {
		err = json.NewDecoder(bytes.NewReader(out)).Decode(&report)
	}
	if err != nil || len(report.Phases) == 0 || report.Phases[0].Operations == 0 {
		p.t.Fatalf("%v: %v: %s", args, err, out)
	}
	return report.Phases[0].ServerCPU / float64(report.Phases[0].Operations) * 1e6
}
