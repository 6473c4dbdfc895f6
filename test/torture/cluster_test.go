//go:build linux && torture

package torture

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// cluster is a cluster of three server processes.
type cluster struct {
	dir     string // holds the certificates, logs and data of this run
	program string
	net     network
	history *history
	nodes   []*node
	list    string // the value of --cluster
	http    *http.Client

	mu         sync.Mutex // guards unexpected
	unexpected []string   // process exits that the test did not cause
}

// node is a member of the cluster. A fault that stops, starts or wipes it must hold busy.
type node struct {
	c     *cluster
	index int
	name  string
	data  string
	url   string
	flags []string // besides those for its addresses, its data and its peers
	busy  sync.Mutex

	mu      sync.Mutex // guards the fields below and process.expected
	process *process
	joins   string // the value of --join; if empty, the node uses --cluster
	program string // if set, it replaces the cluster's
}

// process is one incarnation of a node.
type process struct {
	*harness.Process
	expected map[int]bool // exit codes that are currently allowed; nil allows none
}

const (
	nodeCount = 3
	diskSize  = 96 << 20
	// startTimeout is so generous that only a hang exceeds it.
	startTimeout = 60 * time.Second
)

// newCluster starts a cluster whose files are in dir, and waits until all nodes are ready.
func newCluster(dir, program string, net network, h *history) (*cluster, error) {
	c := planCluster(dir, program, net, h)
	certs := []string{program, "cluster", "certs", filepath.Join(dir, "certs")}
	for _, n := range c.nodes {
		certs = append(certs, n.name)
	}
	if _, err := run(certs...); err != nil {
		return nil, err
	}
	return c, c.start()
}

// planCluster returns a cluster that has not been started, and that has no certificates yet.
func planCluster(dir, program string, net network, h *history) *cluster {
	c := &cluster{dir: dir, program: program, net: net, history: h, http: &http.Client{
		Timeout: 3 * time.Second, Transport: &http.Transport{DisableKeepAlives: true},
	}}
	var members []string
	for i := range nodeCount {
		n := &node{c: c, index: i, name: fmt.Sprintf("n%d", i+1), data: filepath.Join(dir, fmt.Sprintf("n%d", i+1))}
		_, dial := net.clientAddr(i)
		n.url = "http://" + dial
		_, advertise := net.peerAddr(i)
		members = append(members, n.name+"="+advertise)
		n.flags = []string{"--insecure", "--max-connections-per-ip", "5000", "--snapshot-size", "64KiB", "--shutdown-timeout", "20s"}
		c.nodes = append(c.nodes, n)
	}
	c.list = strings.Join(members, ",")
	return c
}

// start starts all nodes, and waits until they are ready.
func (c *cluster) start() error {
	for _, n := range c.nodes {
		if err := n.start(); err != nil {
			return err
		}
	}
	for _, n := range c.nodes {
		if err := n.awaitReady(startTimeout); err != nil {
			return err
		}
	}
	return nil
}

// useSmallDisks mounts a small file system for each node's data, so that a fault can fill it.
func useSmallDisks(dir string) (unmount func(), err error) {
	var all []func() error
	unmount = func() {
		for _, f := range all {
			_ = f() // it detaches a busy file system
		}
	}
	for i := range nodeCount {
		disk := filepath.Join(dir, fmt.Sprintf("n%d", i+1))
		if err := os.MkdirAll(disk, 0o700); err != nil {
			return unmount, err
		}
		f, err := harness.SmallDisk(disk, diskSize)
		if err != nil {
			return unmount, err
		}
		all = append(all, f)
	}
	return unmount, nil
}

func (c *cluster) endpoints() *endpoints {
	d := &endpoints{urls: map[string]string{}}
	for _, n := range c.nodes {
		d.names = append(d.names, n.name)
		d.urls[n.name] = n.url
	}
	return d
}

// start starts the node's process, optionally under a wrapper command. It does not wait for the
// node to become ready.
func (n *node) start(wrap ...string) error {
	log, err := os.OpenFile(filepath.Join(n.c.dir, n.name+".log"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	n.mu.Lock()
	defer n.mu.Unlock()
	netns := n.c.net.wrap(n.index)
	p, err := harness.Start(harness.Command{
		Argv: append(append([]string{}, netns...), append(wrap, n.argvLocked()...)...), Stdout: log, Stderr: log,
	})
	if err != nil {
		return err
	}
	n.process = &process{Process: p}
	if pid, err := p.Pid(); err == nil {
		n.c.net.started(n.index, pid)
	}
	n.c.history.note(n.name, "start")
	go n.watch(n.process)
	return nil
}

func (n *node) argvLocked() []string {
	listen, _ := n.c.net.clientAddr(n.index)
	redis, _ := n.c.net.redisAddr(n.index)
	peer, advertise := n.c.net.peerAddr(n.index)
	certs := filepath.Join(n.c.dir, "certs", n.name)
	argv := []string{
		cmp.Or(n.program, n.c.program), "serve", "--listen", listen, "--data-dir", filepath.Join(n.data, "data"), "--name", n.name,
		"--cluster-listen", peer, "--cluster-cert", certs + ".pem", "--cluster-key", certs + "-key.pem",
		"--cluster-ca", filepath.Join(n.c.dir, "certs", "ca.pem"), "--log-format", "json", "--quiet",
		"--redis-listen", redis,
	}
	argv = append(argv, n.flags...)
	if n.joins != "" {
		return append(argv, "--join", n.joins, "--cluster-advertise", advertise)
	}
	return append(argv, "--cluster", n.c.list)
}

// watch waits for p to exit, and records the exit if it was not expected.
func (n *node) watch(p *process) {
	<-p.Ended()
	code := p.Code()
	n.mu.Lock()
	ok := p.expected[code]
	n.mu.Unlock()
	n.c.history.note(n.name, fmt.Sprintf("exited with code %d", code))
	if ok {
		return
	}
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	n.c.unexpected = append(n.c.unexpected, fmt.Sprintf("%s exited unexpectedly with code %d at %s; see its log", n.name, code, at(n.c.history.now())))
}

// hasCrashed reports whether any node has exited unexpectedly.
func (c *cluster) hasCrashed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.unexpected) > 0
}

// expect sets the exit codes that the current process is allowed from now on.
func (n *node) expect(codes ...int) *process {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.process.expected = map[int]bool{}
	for _, c := range codes {
		n.process.expected[c] = true
	}
	return n.process
}

func (n *node) running() *process {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.process
}

const sigkilled = -int(syscall.SIGKILL)

// kill sends SIGKILL, which resembles a power failure except that the page cache survives. It
// returns false if the process had already exited.
func (n *node) kill(codes ...int) bool {
	p := n.expect(append(codes, sigkilled)...)
	n.c.history.note(n.name, "kill -9")
	p.KillAll()
	return p.Code() == sigkilled
}

// stop shuts the node down gracefully.
func (n *node) stop(within time.Duration) error {
	p := n.expect(0)
	n.c.history.note(n.name, "SIGTERM")
	if err := p.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	code, err := p.Exit(within)
	if err == nil && code != 0 {
		err = fmt.Errorf("%s exited with code %d after SIGTERM, want 0", n.name, code)
	}
	return err
}

// get sends a GET request to the node and decodes the JSON response.
func (n *node) get(path string, into any) error { return n.call(http.MethodGet, path, "", into) }

func (n *node) call(method, path, body string, into any) error {
	ctx, cancel := context.WithTimeout(context.Background(), 12*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, n.url+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	if body != "" {
		req.Header.Set("Content-Type", "application/json")
	}
	resp, err := n.c.http.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		var p struct{ Code, Detail string }
		_ = json.NewDecoder(resp.Body).Decode(&p) // not every error has a JSON body
		return fmt.Errorf("%s %s at %s: %d %s %s", method, path, n.name, resp.StatusCode, p.Code, p.Detail)
	}
	if into == nil {
		return nil
	}
	return json.NewDecoder(resp.Body).Decode(into)
}

// view is a node's response to GET /v1/cluster.
type view struct {
	Name, Leader string
	Level        uint32 // the cluster version
	Members      []struct {
		Name     string
		Voter    bool
		DiskFull bool `json:"disk_full"`
	}
	State nodeState `json:"state_hash"`
}

// nodeState identifies a node's lock table after an entry of the Raft log.
type nodeState struct {
	Index  uint64 `json:"applied_index"`
	SHA256 string
}

func (n *node) view(query string) (v view, err error) {
	err = n.get("/v1/cluster"+query, &v)
	return v, err
}

// voter reports whether the view lists a voter with this name.
func (v *view) voter(name string) bool {
	for _, m := range v.Members {
		if m.Name == name {
			return m.Voter
		}
	}
	return false
}

func (v *view) member(name string) bool {
	for _, m := range v.Members {
		if m.Name == name {
			return true
		}
	}
	return false
}

var errNotYet = errors.New("not yet")

// eventually is harness.Poll at a pace that adds little to the load on the nodes.
func eventually(within time.Duration, check func() error) error {
	return harness.Poll(within, 50*time.Millisecond, check)
}

func (n *node) awaitReady(within time.Duration) error {
	return eventually(within, func() error {
		if p := n.running(); p.IsGone() {
			return fmt.Errorf("%s has exited with code %d", n.name, p.Code())
		}
		resp, err := n.c.http.Get(n.url + "/readyz")
		if err != nil {
			return err
		}
		defer func() { _ = resp.Body.Close() }()
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("%s is not ready: %d", n.name, resp.StatusCode)
		}
		return nil
	})
}

// leader returns the node that most responding nodes name as the leader, or nil if none names one.
func (c *cluster) leader() *node {
	votes := map[string]int{}
	for _, n := range c.nodes {
		if v, err := n.view(""); err == nil && v.Leader != "" {
			votes[v.Leader]++
		}
	}
	var best *node
	for _, n := range c.nodes {
		if votes[n.name] > 0 && (best == nil || votes[n.name] > votes[best.name]) {
			best = n
		}
	}
	return best
}

// end kills all running nodes.
func (c *cluster) end() {
	for _, n := range c.nodes {
		if p := n.running(); p != nil && !p.IsGone() {
			n.kill()
		}
	}
}
