package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// The ratios compare servers through identical minimal clients, so that only the server differs.
// Over the Redis protocol, a cycle is SET NX PX and the usual compare-and-delete script.

// The servers that the ratios compare.
const (
	redisInMemory = "Redis in memory"
	redisSynced   = "Redis durable"
	oursInMemory  = "DoubleDutch in memory"
	oursDurable   = "DoubleDutch durable"
	oursCluster   = "DoubleDutch cluster"
	baseline      = "baseline"
)

// setup is a server and the workloads to run against it.
type setup struct {
	name      string
	start     startFunc
	workloads []workload
}

// workload is one measurement of a running server.
type workload struct {
	name string
	run  func(context.Context, *bench) (*cycleRun, error)
}

// connectFunc returns the dial function for one node of a service.
type connectFunc func(s *service, node int) dialFunc

// The workloads. Those that name no node use the leader.
var (
	pipelined         = pipelinedAt("leader", 0)
	pipelinedFollower = pipelinedAt("follower", 1)

	respMany, respOne = cyclesOver("RESP", connectRESP, compared), cyclesOver("RESP", connectRESP, 1)
	textMany, textOne = cyclesOver("text API", connectText, compared), cyclesOver("text API", connectText, 1)
	httpMany          = cyclesOver("HTTP API", connectHTTP, compared)

	respReadLeader, respReadFollower = readsAt("RESP, leader", connectRESP, 0), readsAt("RESP, follower", connectRESP, 1)
	httpReadLeader, httpReadFollower = readsAt("HTTP API, leader", connectHTTP, 0), readsAt("HTTP API, follower", connectHTTP, 1)
)

// ratioSetups returns the setups, each DoubleDutch server next to the Redis that it is compared
// with.
func ratioSetups() []setup {
	resp := []workload{pipelined, respMany, respOne}
	both := []workload{pipelined, respMany, respOne, textMany, textOne}
	return []setup{
		{redisInMemory, redisVolatile().start, resp},
		{oursInMemory, doubledutch{nodes: 1, volatile: true}.start, both},
		{baseline, startBaseline, []workload{respMany, respOne, textMany, textOne}},
		{oursDurable, doubledutch{nodes: 1}.start, both},
		{redisSynced, redisDurable().start, resp},
		{oursCluster, doubledutch{nodes: 3}.start, []workload{
			pipelined, pipelinedFollower, respReadLeader, respReadFollower, httpReadLeader, httpReadFollower,
		}},
	}
}

// cyclesOver runs cycles with one connection per client.
func cyclesOver(protocol string, connect connectFunc, clients int) workload {
	return workload{fmt.Sprintf("%s, %d connections", protocol, clients), func(ctx context.Context, b *bench) (*cycleRun, error) {
		return b.through(connect(b.service, 0)).cycles(ctx, clients)
	}}
}

// pipelinedAt runs cycles with many tasks on one connection, to the node that is offset positions
// after the leader.
func pipelinedAt(role string, offset int) workload {
	return workload{"pipelined, " + role, func(ctx context.Context, b *bench) (*cycleRun, error) {
		node, err := b.service.afterLeader(ctx, offset)
		if err != nil {
			return nil, err
		}
		conn, err := dialPipeline(ctx, b.service.redis[node])
		if err != nil {
			return nil, err
		}
		defer conn.close()
		return b.through(conn.newTask).scaled(2).cycles(ctx, compared)
	}}
}

// readable is a held lock that its client can read back.
type readable interface {
	// read returns an error unless the server shows the lock as held.
	read() error
}

// readsAt measures the latency of a read that directly follows an acquire on the same connection,
// at the node that is offset positions after the leader.
func readsAt(name string, connect connectFunc, offset int) workload {
	return workload{"read after write, " + name, func(ctx context.Context, b *bench) (*cycleRun, error) {
		node, err := b.service.afterLeader(ctx, offset)
		if err != nil {
			return nil, err
		}
		c, err := connect(b.service, node)(ctx, 0)
		if err != nil {
			return nil, err
		}
		defer c.close()
		r := newRecords(1)[0]
		for end := time.Now().Add(b.time); r.n == 0 || time.Now().Before(end); {
			lock, err := c.lock(ctx, "read-after-write")
			if err != nil {
				return nil, err
			}
			begun := time.Now()
			err = lock.(readable).read()
			r.add(time.Since(begun))
			if err := errors.Join(err, lock.unlock(ctx)); err != nil {
				return nil, err
			}
		}
		return &cycleRun{Clients: 1, P50: milliseconds(r.times.ValueAtQuantile(50)), P99: milliseconds(r.times.ValueAtQuantile(99))}, nil
	}}
}

// afterLeader returns the index of the node that is offset positions after the leader.
func (s *service) afterLeader(ctx context.Context, offset int) (int, error) {
	if len(s.redis) == 1 {
		return 0, nil
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.urls[0]+"/v1/cluster", nil)
	if err != nil {
		return 0, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err
	}
	defer func() { _ = resp.Body.Close() }()
	var cluster struct{ Leader string }
	if err := json.NewDecoder(resp.Body).Decode(&cluster); err != nil {
		return 0, err
	}
	leader, err := strconv.Atoi(strings.TrimPrefix(cluster.Leader, "n"))
	if err != nil {
		return 0, fmt.Errorf("the cluster reports the leader %q", cluster.Leader)
	}
	return (leader + offset) % len(s.redis), nil
}

// measureRatios runs the setups in turn, round by round. A setup is dropped after its first
// failure.
func (r *results) measureRatios(ctx context.Context, o *options, shared string, setups []setup) {
	failed := map[string]bool{}
	for round := range o.rounds {
		for _, s := range setups {
			if ctx.Err() != nil || failed[s.name] || !wanted(s.name, o.only) {
				continue
			}
			progress("minimal clients, round %d: %s", round+1, s.name)
			err := withSystem(ctx, o, shared, s.start, func(ctx context.Context, b *bench) error {
				for _, w := range s.workloads {
					run, err := w.run(ctx, b)
					if err != nil {
						return fmt.Errorf("%s: %w", w.name, err)
					}
					r.addRatioRun(s.name, w, *run)
				}
				return nil
			})
			if err != nil {
				failed[s.name] = true
				r.fail(fmt.Errorf("%s, minimal clients: %w", s.name, err))
			}
		}
	}
}

func (r *results) addRatioRun(server string, w workload, run cycleRun) {
	if r.Ratios == nil {
		r.Ratios = map[string][]cycleRun{}
	}
	key := server + ": " + w.name
	r.Ratios[key] = append(r.Ratios[key], run)
}

// medians returns the medians of a workload on a server. They are zero if it was not measured.
func (r *results) medians(server string, w workload) cycleRun {
	return medianRun(r.Ratios[server+": "+w.name])
}

// printRatios prints only the comparison with Redis.
func printRatios(ctx context.Context, o *options) error {
	return measureAndPrint(ctx, o, ratioSetups(), (*results).ratioTables)
}

// printBeside prints the server CPU per cycle of this source tree and of another binary.
func printBeside(ctx context.Context, o *options) error {
	other, err := filepath.Abs(o.beside)
	if err != nil {
		return err
	}
	workloads := []workload{httpMany, respMany}
	setups := []setup{
		{oursInMemory, doubledutch{nodes: 1, volatile: true}.start, workloads},
		{"other " + oursInMemory, doubledutch{nodes: 1, volatile: true, binary: other}.start, workloads},
		{oursDurable, doubledutch{nodes: 1}.start, workloads},
		{"other " + oursDurable, doubledutch{nodes: 1, binary: other}.start, workloads},
	}
	return measureAndPrint(ctx, o, setups, func(r *results, p printer) {
		p("| Server CPU per cycle | This source tree, µs | %s, µs | Ratio |\n|---|---|---|---|", filepath.Base(other))
		for _, server := range []string{oursInMemory, oursDurable} {
			for _, w := range workloads {
				a, b := r.medians(server, w).ServerCPU, r.medians("other "+server, w).ServerCPU
				p("| %s: %s | %s | %s | %s |", server, w.name, positive(a), positive(b), ratio(a, b))
			}
		}
	})
}

// measureAndPrint measures the setups and prints tables to standard output. It writes no files.
func measureAndPrint(ctx context.Context, o *options, setups []setup, tables func(*results, printer)) error {
	return withBinary(ctx, o, func(shared string) error {
		r := &results{}
		r.measureRatios(ctx, o, shared, setups)
		tables(r, func(format string, args ...any) { fmt.Printf(format+"\n", args...) })
		if len(r.Failures) > 0 {
			return errors.New(strings.Join(r.Failures, "; "))
		}
		return ctx.Err()
	})
}

func (r *results) ratioTables(p printer) {
	r.pipelinedTable(p)
	r.cpuTable(p)
	r.readTable(p)
}

func (r *results) pipelinedTable(p printer) {
	p("### Redis clients that share one connection\n")
	p("Acquire/release cycles per second for %d tasks that pipeline their commands over one connection. The first row is compared with", compared)
	p("Redis without persistence, and the others with one Redis server with `appendfsync always`.\n")
	p("| DoubleDutch | Cycles/s | Redis, cycles/s | Throughput relative to Redis | Server CPU relative to Redis |\n|---|---|---|---|---|")
	for _, row := range []struct {
		title, server, redis string
		workload             workload
	}{
		{"In memory", oursInMemory, redisInMemory, pipelined},
		{"One durable node", oursDurable, redisSynced, pipelined},
		{"Three nodes, at the leader", oursCluster, redisSynced, pipelined},
		{"Three nodes, at a follower", oursCluster, redisSynced, pipelinedFollower},
	} {
		a, b := r.medians(row.server, row.workload), r.medians(row.redis, pipelined)
		p("| %s | %s | %s | %s | %s |", row.title, positive(a.PerSecond), positive(b.PerSecond),
			ratio(a.PerSecond, b.PerSecond), ratio(a.ServerCPU, b.ServerCPU))
	}
	p("")
}

func (r *results) cpuTable(p printer) {
	p("### Server CPU relative to Redis\n")
	p("Server CPU time per cycle with one connection per task, as a multiple of Redis's. Durable servers are compared with Redis with")
	p("`appendfsync always`. The baseline is a [minimal Go server](../../bench/baseline.go) that has only a mutex and a map.\n")
	p("| Server | %d connections | 1 connection |\n|---|---|---|", compared)
	for _, row := range []struct {
		title, server, redis string
		many, one            workload
	}{
		{"In memory, Redis protocol", oursInMemory, redisInMemory, respMany, respOne},
		{"In memory, text API", oursInMemory, redisInMemory, textMany, textOne},
		{"Durable, Redis protocol", oursDurable, redisSynced, respMany, respOne},
		{"Durable, text API", oursDurable, redisSynced, textMany, textOne},
		{"Baseline, Redis protocol", baseline, redisInMemory, respMany, respOne},
		{"Baseline, text API", baseline, redisInMemory, textMany, textOne},
	} {
		p("| %s | %s | %s |", row.title,
			ratio(r.medians(row.server, row.many).ServerCPU, r.medians(row.redis, respMany).ServerCPU),
			ratio(r.medians(row.server, row.one).ServerCPU, r.medians(row.redis, respOne).ServerCPU))
	}
	p("")
}

func (r *results) readTable(p printer) {
	p("### Reads at a follower\n")
	p("Latency of a linearizable read that directly follows an acquire on the same connection, in a three-node cluster.\n")
	p("| Read | At the leader: p50 / p99, ms | At a follower: p50 / p99, ms | Follower relative to leader, p50 |\n|---|---|---|---|")
	for _, row := range []struct {
		title            string
		leader, follower workload
	}{
		{"Redis `GET`", respReadLeader, respReadFollower},
		{"`GET /v1/locks/NAME`", httpReadLeader, httpReadFollower},
	} {
		l, f := r.medians(oursCluster, row.leader), r.medians(oursCluster, row.follower)
		p("| %s | %s / %s | %s / %s | %s |", row.title, positive(l.P50), positive(l.P99), positive(f.P50), positive(f.P99), ratio(f.P50, l.P50))
	}
	p("")
}

// ratio formats a divided by b, or returns a dash if either was not measured.
func ratio(a, b float64) string {
	if a == 0 || b == 0 {
		return "-"
	}
	return digits(a / b)
}
