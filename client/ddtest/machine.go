package ddtest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/storage"
)

// machine hosts the successive processes of one node. Its disk survives restarts.
type machine struct {
	server     *Server
	name, addr string
	disk       *storage.Memory
	port       *port

	mu      sync.Mutex // guards process
	process *process   // nil while no process is running
}

// process is one run of a node, with its HTTP server.
type process struct {
	node *node.Node
	http *http.Server
	dead *atomic.Bool
}

func newMachine(s *Server, i int) (*machine, error) {
	m := &machine{server: s, name: fmt.Sprintf("n%d", i+1), addr: fmt.Sprintf("node-%d", i+1), disk: storage.NewMemory()}
	if s.config.inMemory {
		m.port = newPort(s, nil, "http://"+m.name+memoryDomain)
		return m, nil
	}

	ln, err := listenLoopback()
	if err != nil {
		return nil, err
	}
	m.port = newPort(s, ln, "http://"+ln.Addr().String())
	return m, nil
}

// runningNode returns the node if it is running, or nil.
func (m *machine) runningNode() *node.Node {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.process == nil {
		return nil
	}
	return m.process.node
}

// boot starts a process on a machine that has none, and returns when the process is serving.
func (m *machine) boot() error {
	ctx, cancel := context.WithTimeout(context.Background(), clusterTimeout)
	defer cancel()

	proc := &process{dead: new(atomic.Bool)}
	metrics := server.NewMetrics()
	var err error
	proc.node, err = node.Open(ctx, node.Config{
		Dir:      "in memory",
		Logger:   m.server.log,
		Version:  version,
		Observer: &observer{metrics, &m.server.keyIndex},
		Cluster:  m.cluster(),
		Fatal:    func(err error) { m.onFatal(proc, err) },
		Simulation: &node.Simulation{
			Open: func(opts storage.Options) (*storage.Store, error) {
				return storage.OpenOn(opts, m.disk.Attach(proc.dead.Load))
			},
			Elapsed: m.server.clock.elapsed,
			Wall:    m.server.clock.wall,
		},
	})
	if err != nil {
		return err
	}

	api, err := server.New(server.Config{
		Backend:      proc.node,
		APIKey:       m.server.config.apiKey,
		Version:      version,
		Listen:       "127.0.0.1:0",
		Logger:       m.server.log,
		Metrics:      metrics,
		AllowedHosts: []string{m.name + memoryDomain},
	})
	if err != nil {
		return errors.Join(err, proc.node.Close())
	}

	m.serve(proc, api.Handler())
	return nil
}

// version is the version that the server reports.
const version = "ddtest"

// cluster returns the node's cluster configuration, or nil for a single node.
func (m *machine) cluster() *node.Cluster {
	if m.server.config.nodes == 1 {
		return nil
	}

	members := map[string]string{}
	for _, other := range m.server.machines {
		members[other.name] = other.addr
	}
	return &node.Cluster{Name: m.name, Members: members, Listen: m.server.network.listen(m.addr)}
}

// serve starts the HTTP server of a process.
func (m *machine) serve(proc *process, next http.Handler) {
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(true)

	// This context is cancelled when the process ends, so that no request outlives it.
	ctx, cancel := context.WithCancel(context.Background())
	proc.http = &http.Server{
		Handler:           m.server.faults.wrap(ctx, m.server, next),
		Protocols:         &protocols,
		ReadHeaderTimeout: time.Minute,
		ErrorLog:          discardLog(),
	}

	ln := m.port.open()
	m.mu.Lock()
	m.process = proc
	m.mu.Unlock()

	m.server.working.Go(func() {
		defer cancel()
		_ = proc.http.Serve(ln)
	})
}

// onFatal is called on a fatal error of proc. Such errors are expected after the process has been
// killed.
func (m *machine) onFatal(proc *process, err error) {
	if !proc.dead.Load() {
		m.server.t.Errorf("ddtest: node %s has failed: %v", m.name, err)
	}
}

// kill stops the process abruptly: nothing that it does from now on reaches its disk, another node
// or a client.
func (m *machine) kill() {
	m.mu.Lock()
	proc := m.process
	m.process = nil
	m.mu.Unlock()
	if proc == nil {
		return
	}

	proc.dead.Store(true)
	m.server.network.unplug(m.addr)
	m.port.shut()
	_ = proc.http.Close()
	m.server.working.Go(func() { _ = proc.node.Close() })
}

// observer passes applied events to both the key index and the metrics.
type observer struct {
	*server.Metrics
	keyIndex *keyIndex
}

func (o *observer) Applied(cmds []*command.Command, outcomes []locktable.Outcome, events []locktable.Event) {
	o.keyIndex.note(events)
	o.Metrics.Applied(cmds, outcomes, events)
}
