package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

const (
	cycledNames     = 300_000
	freeConnections = 10

	// The longest TTL for which an acquire with the client's own lock key takes only one log entry.
	shortTTL = `"ttl":60`

	// More results would leave the locks no room below the server's fixed limit on text.
	maxResultBytes = 500 << 20

	// The progress reports of this task lengthen the log of a cluster that is full.
	runningTask    = "/v1/tasks/running"
	runningTaskKey = "runningTaskOfTheMemoryBenchmark0"

	// Paths in the host's directory.
	backupFile  = "locks.backup"
	restoredDir = "restored"

	locksInUse   = `doubledutch_capacity_used{resource="locks"}`
	appliedIndex = "doubledutch_applied_index"
)

func numberedName(prefix string, i int) string { return fmt.Sprintf("%s-%08d", prefix, i) }

// atLeader calls work for each number below count, with a new name and lock key each time.
// The prefix must have four letters, so that the lock key has 32 characters.
func (c *memoryCluster) atLeader(ctx context.Context, prefix string, count int, work func(client *patientClient, name, lockKey string) error) error {
	leader, err := c.leader(ctx)
	if err != nil {
		return err
	}

	// Many connections fill the log entries, which saves time.
	connections := min(c.limits.Connections/2, 400)
	return c.service.forEach(leader, connections, count, func(client *patientClient, i int) error {
		err := work(client, numberedName(prefix, i), fmt.Sprintf("%s%028d", prefix, i))
		if hasCode(err, "key_spent", "not_held", "not_claimant") {
			return nil // the lease ended while the request was being retried
		}
		return err
	})
}

// cycleNames fills the history of leases and lock keys, as long use does.
func (c *memoryCluster) cycleNames(ctx context.Context) error {
	return c.atLeader(ctx, "name", cycledNames, func(client *patientClient, name, lockKey string) error {
		if err := client.post(ctx, "/v1/locks/"+name, lockKey, shortTTL); err != nil {
			return err
		}
		_, err := client.do(ctx, "DELETE /v1/locks/"+name, "Lock-Key: "+lockKey+"\r\n", "")
		return err
	})
}

// fillTasks starts runningTask, and then completes other tasks until one is rejected.
func (c *memoryCluster) fillTasks(ctx context.Context) error {
	client := &patientClient{service: &c.service}
	defer client.close()
	if err := client.post(ctx, runningTask, runningTaskKey, longTTL); err != nil {
		return err
	}

	result := `"result":"` + strings.Repeat("x", c.resultSize) + `"`
	err := c.atLeader(ctx, "task", maxResultBytes/max(c.resultSize, 1), func(client *patientClient, name, lockKey string) error {
		if err := client.post(ctx, "/v1/tasks/"+name, lockKey, shortTTL); err != nil {
			return err
		}
		return client.post(ctx, "/v1/tasks/"+name+"/complete", lockKey, result)
	})
	if hasCode(err, "too_many_tasks") {
		return nil
	}
	return err
}

func (c *memoryCluster) fillLocks(ctx context.Context) error {
	return c.atLeader(ctx, "held", c.limits.Locks, func(client *patientClient, name, lockKey string) error {
		return client.post(ctx, "/v1/locks/"+name, lockKey, longTTL)
	})
}

// waiters returns the number of waiters at each node.
func (c *memoryCluster) waiters() int { return c.limits.Connections - freeConnections }

// fillConnections gives each node its waiters, which all wait for one of the held locks.
func (c *memoryCluster) fillConnections(ctx context.Context) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}

	for node, url := range c.service.urls {
		if err := c.host.start("", self, "-waiters", strconv.Itoa(c.waiters()), url, c.certs.ca(), numberedName("held", node)); err != nil {
			return err
		}
		if err := c.awaitMetric(ctx, node, "doubledutch_waiters", (node+1)*c.waiters()); err != nil {
			return err
		}
	}
	return c.awaitMetric(ctx, 0, locksInUse, c.limits.Locks)
}

func (c *memoryCluster) backUp(ctx context.Context) error {
	leader, err := c.leader(ctx)
	if err != nil {
		return err
	}
	_, err = c.host.prepare(ctx, "", c.host.doubledutch(), "backup", backupFile,
		"--server", c.service.urls[leader], "--ca-cert", c.certs.ca(), "--timeout", "5m")
	return err
}

func (c *memoryCluster) restartFollower(ctx context.Context) error {
	leader, err := c.leader(ctx)
	if err != nil {
		return err
	}

	follower := (leader + 1) % memoryNodes
	c.kill(follower)
	if err := c.serve(follower, c.memberFlags(follower)...); err != nil {
		return err
	}
	return c.awaitMetric(ctx, follower, locksInUse, c.limits.Locks)
}

// installSnapshot freezes a follower until the leader no longer has the entries that it needs. The
// follower thus still has its lock table and its connections when the snapshot arrives.
func (c *memoryCluster) installSnapshot(ctx context.Context) error {
	leader, err := c.leader(ctx)
	if err != nil {
		return err
	}
	follower := (leader + 2) % memoryNodes
	if err := c.awaitMetric(ctx, follower, "doubledutch_connections", c.waiters()); err != nil {
		return err
	}

	process := c.nodes[follower].Process
	if err := process.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	snapshot, err := c.compactLog(ctx, leader)
	if err := errors.Join(err, process.Signal(syscall.SIGCONT)); err != nil {
		return err
	}

	if err := c.awaitMetric(ctx, follower, appliedIndex, snapshot); err != nil {
		return err
	}

	// The leader may have taken another snapshot before it sent one.
	candidates := append(c.snapshotIndexes(leader), snapshot)
	isFromLeader := func(index int) bool { return index >= snapshot && slices.Contains(candidates, index) }
	if !slices.ContainsFunc(c.snapshotIndexes(follower), isFromLeader) {
		return errors.New("the follower caught up without the leader's snapshot; repeat the run")
	}
	return nil
}

// compactLog writes until the leader has replaced all its current entries with a snapshot, and
// returns the index of that snapshot.
func (c *memoryCluster) compactLog(ctx context.Context, leader int) (snapshot int, err error) {
	const (
		trailingEntries = 1100 // a little more than a node keeps after a snapshot
		reporters       = 8
		reportsPerRound = 400
	)
	current, err := c.metric(ctx, leader, appliedIndex)
	if err != nil {
		return 0, err
	}

	report := `"progress":"` + strings.Repeat("x", largestResult) + `"`
	for snapshot < current+trailingEntries {
		err := c.service.forEach(leader, reporters, reportsPerRound, func(client *patientClient, _ int) error {
			return client.post(ctx, runningTask+"/renew", runningTaskKey, report)
		})
		if err != nil {
			return 0, err
		}
		snapshot = slices.Max(append(c.snapshotIndexes(leader), 0))
	}
	return snapshot, nil
}

// restore replaces the cluster with a server that is restored from the backup.
func (c *memoryCluster) restore(ctx context.Context) error {
	c.killAll()

	restore, err := c.startMeasured("restore", backupFile, "--data-dir", restoredDir)
	if err != nil {
		return err
	}
	if err := restore.Wait(); err != nil {
		return err
	}

	if err := c.serve(0, "--data-dir", restoredDir); err != nil {
		return err
	}
	return c.awaitMetric(ctx, 0, locksInUse, c.limits.Locks)
}
