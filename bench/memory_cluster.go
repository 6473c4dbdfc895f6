package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const memoryNodes = 3

// memoryCluster is a cluster with TLS whose memory is measured. Its operations wait and retry until
// their context ends, so that a slow machine only lengthens a run.
type memoryCluster struct {
	host       *host
	size       nodeSize
	extraFlags []string
	resultSize int
	meter      peakMeter

	limits  serverLimits // set by start
	service service
	certs   certificates
	clients []string // the nodes' addresses for clients
	peers   []string // and for each other
	nodes   [memoryNodes]*exec.Cmd
}

// newUsedCluster returns a stopped cluster that has seen many lock names. That takes long, so all
// runs start from copies of its data, which stays in the directory shared.
func newUsedCluster(ctx context.Context, shared string) (*memoryCluster, error) {
	ctx, cancel := context.WithTimeout(ctx, memoryRunTimeout)
	defer cancel()
	machine, err := newHost(shared)
	if err != nil {
		return nil, err
	}

	largest := nodeSizes[len(nodeSizes)-1]
	c := &memoryCluster{host: machine, size: largest}
	c.extraFlags = []string{"--snapshot-size=8MiB"} // so that the copies have little log to replay
	defer c.killAll()
	if err = c.start(ctx); err == nil {
		err = c.cycleNames(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("cycle names: %w\n%s", err, machine.tail())
	}
	return c, nil
}

// copyFrom gives c the data of a stopped cluster.
func (c *memoryCluster) copyFrom(stopped *memoryCluster) error {
	for node := range memoryNodes {
		if err := os.CopyFS(c.dataDir(node), os.DirFS(stopped.dataDir(node))); err != nil {
			return err
		}
	}
	return nil
}

// start starts all nodes, and waits for a leader.
func (c *memoryCluster) start(ctx context.Context) error {
	all, err := addresses(2 * memoryNodes)
	if err != nil {
		return err
	}
	c.clients = all[:memoryNodes]
	c.peers = all[memoryNodes:]
	if c.certs, err = makeCertificates(ctx, c.host, &c.service, memoryNodes); err != nil {
		return err
	}

	for node, address := range c.clients {
		c.service.urls = append(c.service.urls, "https://"+address)
		if err := c.serve(node, c.memberFlags(node)...); err != nil {
			return err
		}
	}
	if err := retry(ctx, c.readLimits); err != nil {
		return err
	}
	_, err = c.leader(ctx)
	return err
}

// readLimits reads the server limits from the log of the first node.
func (c *memoryCluster) readLimits() error {
	log, err := os.ReadFile(c.host.logs[0].Name())
	if err != nil {
		return err
	}
	for line := range bytes.Lines(log) {
		if bytes.Contains(line, []byte(`"msg":"serving"`)) {
			return json.Unmarshal(line, &c.limits)
		}
	}
	return errors.New("the first node does not serve yet")
}

func (c *memoryCluster) dataDir(node int) string { return filepath.Join(c.host.dir, nodeName(node)) }

func (c *memoryCluster) memberFlags(node int) []string {
	var members []string
	for i, peer := range c.peers {
		members = append(members, nodeName(i)+"="+peer)
	}
	return []string{
		"--name", nodeName(node), "--data-dir", c.dataDir(node),
		"--cluster", strings.Join(members, ","), "--cluster-listen", c.peers[node], "--cluster-timing", "wan",
		"--cluster-cert", c.certs.cert(node), "--cluster-key", c.certs.key(node), "--cluster-ca", c.certs.ca(),
	}
}

// serve starts a server at the address of node.
func (c *memoryCluster) serve(node int, flags ...string) (err error) {
	args := []string{
		"serve", "--quiet", "--log-format", "json", "--hang-timeout", "5m",
		"--listen", c.clients[node], "--tls-cert", c.certs.cert(node), "--tls-key", c.certs.key(node),
	}
	c.nodes[node], err = c.startMeasured(slices.Concat(args, c.extraFlags, flags)...)
	return err
}

// startMeasured starts a command with the GOMEMLIMIT that it would derive from a cgroup.
func (c *memoryCluster) startMeasured(args ...string) (*exec.Cmd, error) {
	goMemLimit := fmt.Sprintf("GOMEMLIMIT=%dMiB", c.size.runtime)
	command := append([]string{"env", "GOGC=100", goMemLimit, c.host.doubledutch()}, args...)
	if err := c.host.start("", command...); err != nil {
		return nil, err
	}

	started := c.host.procs[len(c.host.procs)-1]
	c.meter.add(started.Process)
	return started, nil
}

func (c *memoryCluster) kill(node int) {
	_ = c.nodes[node].Process.Kill()
	_ = c.nodes[node].Wait() // reports the signal
}

func (c *memoryCluster) killAll() {
	for node, started := range c.nodes {
		if started != nil {
			c.kill(node)
		}
	}
}

// metric returns the value of a series at node.
func (c *memoryCluster) metric(ctx context.Context, node int, series string) (int, error) {
	client := &patientClient{service: &c.service, node: node}
	defer client.close()

	var value float64
	err := retry(ctx, func() error {
		text, err := client.do(ctx, "GET /metrics", "", "")
		if err != nil {
			return err
		}
		_, line, _ := strings.Cut(text, "\n"+series+" ")
		if _, err := fmt.Sscan(line, &value); err != nil {
			return fmt.Errorf("%s does not report %s", nodeName(node), series)
		}
		return nil
	})
	return int(value), err
}

// awaitMetric waits until a series at node has at least the value want.
func (c *memoryCluster) awaitMetric(ctx context.Context, node int, series string, want int) error {
	return retry(ctx, func() error {
		got, err := c.metric(ctx, node, series)
		if err == nil && got < want {
			err = fmt.Errorf("%s is %d at %s, want %d", series, got, nodeName(node), want)
		}
		return err
	})
}

func (c *memoryCluster) leader(ctx context.Context) (node int, err error) {
	err = retry(ctx, func() error {
		node, err = c.service.leader(ctx)
		return err
	})
	return node, err
}

// snapshotIndexes returns the log indexes of the finished snapshots of node.
func (c *memoryCluster) snapshotIndexes(node int) (indexes []int) {
	entries, _ := os.ReadDir(filepath.Join(c.dataDir(node), "snapshots"))
	for _, entry := range entries {
		var term, index int
		_, err := fmt.Sscanf(entry.Name(), "%d-%d-", &term, &index)
		if err == nil && !strings.HasSuffix(entry.Name(), ".tmp") {
			indexes = append(indexes, index)
		}
	}
	return indexes
}

// retry calls attempt until it succeeds or ctx ends.
func retry(ctx context.Context, attempt func() error) error {
	for {
		err := attempt()
		if err == nil {
			return nil
		}
		pause(ctx, 500*time.Millisecond)
		if ctx.Err() != nil {
			return errors.Join(ctx.Err(), err)
		}
	}
}
