package main

import (
	"context"
	"errors"
	"slices"
)

// The workloads that the page refers to outside their rows.
const (
	pythonName  = "Python, one client of a follower, threads"
	asyncioName = "Python, one client of a follower, asyncio"
	renewalName = "HTTP API, a renewal instead of a cycle"
)

// The warm-ups of the drivers, as multiples of the time of a measurement. The JVM compiles for many
// seconds, and meanwhile runs at a fraction of its later speed.
const (
	scriptWarmUp = 1
	nodeWarmUp   = 3
	// On two cores, compilation still takes a quarter of a JVM's CPU time after 45 seconds.
	jvmWarmUp = 30
)

// The warm-ups of a shared Go client, in the same unit. It opens one TLS connection at a time, so a
// pool for manyCallers grows for up to half a minute on two cores.
const (
	smallPoolWarmUp = 2
	largePoolWarmUp = 15
)

// librarySetup returns the production configuration with a workload for each way to use it. The
// comparison with other systems has the first way: one Go client for each worker.
func librarySetup(o *options) setup {
	all := []workload{
		sharedGoClient(compared, smallPoolWarmUp),
		sharedGoClient(manyCallers, largePoolWarmUp),
		driverWorkload(pythonName, o, scriptWarmUp, preparePython("cycles.py")),
		driverWorkload(asyncioName, o, scriptWarmUp, preparePython("cycles_asyncio.py")),
		driverWorkload("TypeScript, one client of a follower", o, nodeWarmUp, prepareTypeScript),
		driverWorkload("Java, one client of a follower", o, jvmWarmUp, prepareJava),
		overAllNodes("Redis protocol, `SET NX PX`", connectRESP),
		{"Redis protocol, `SET NX PX`, pipelined on one connection to the leader", pipelinedCycles},
		overAllNodes("Redis protocol, bsm/redislock", connectRedislock),
		overAllNodes(renewalName, connectRenewer),
	}
	return setup{productionName, production.start, slices.DeleteFunc(all, func(w workload) bool { return !wanted(w.name, o.only) })}
}

func pipelinedCycles(ctx context.Context, b *bench) (*cycleRun, error) {
	node, err := b.service.leader(ctx)
	if err != nil {
		return nil, err
	}
	conn, err := b.service.dialPipeline(ctx, node)
	if err != nil {
		return nil, err
	}
	defer conn.close()
	return b.through(conn.newTask).cycles(ctx, compared)
}

// driverWorkload runs a driver against a follower.
func driverWorkload(name string, o *options, warmUp int, prepare prepareFunc) workload {
	var command []string // set in the first round
	return workload{name, func(ctx context.Context, b *bench) (_ *cycleRun, err error) {
		if command == nil {
			if command, err = prepare(ctx, o.root, b.host.shared, ourLibrary); err != nil {
				return nil, err
			}
		}
		url, err := followerURL(ctx, b.service)
		if err != nil {
			return nil, err
		}
		d, err := startDriver(ctx, b.service, url, command)
		if err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(d.stop(), err) }()
		for range warmUp {
			if _, err := d.run(b.time); err != nil {
				return nil, err
			}
			pause(ctx, b.time/2) // a JIT compiler falls behind while the workers keep all cores busy
		}
		return b.driverCycles(ctx, d)
	}}
}

// followerURL returns the URL of a follower. The Python, TypeScript and Java clients stay at a
// random node, and most nodes are followers.
func followerURL(ctx context.Context, s *service) (string, error) {
	leader, err := s.leader(ctx)
	return s.urls[(leader+1)%len(s.urls)], err
}
