package bench

import (
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
	"github.com/doubledutch-lock/doubledutch/internal/loadgen"
)

// Cmd groups the "bench" commands, one for each workload.
type Cmd struct {
	Pairs   pairsCmd   `cmd:"" help:"Acquire and release uncontended locks."`
	Handoff handoffCmd `cmd:"" help:"Pass one lock around among many waiters."`
	Hold    holdCmd    `cmd:"" help:"Hold and renew many locks."`
	Wait    waitCmd    `cmd:"" help:"Keep many clients waiting for one lock."`
}

func (*Cmd) Help() string {
	return `Generates load, and prints throughput, latency and CPU usage. Each run uses its own lock
names, and releases its locks at the end. Ctrl-C stops it early and prints the results so far.

Examples:

    doubledutch bench pairs
    doubledutch bench pairs --connections 256 --server http://a:7333,http://b:7333,http://c:7333
    doubledutch bench handoff --connections 32 --json`
}

type pairsCmd struct {
	Names int     `default:"1000000" placeholder:"N" help:"Number of lock names, divided among the connections (default ${default})."`
	Slots int     `placeholder:"N" help:"Use each lock as a semaphore with N permits, and take one (default: a mutex)."`
	Rate  float64 `placeholder:"N" help:"Start N cycles per second in total, even if earlier ones are still running (default: as fast as the server responds)."`
	cycleFlags
	commonFlags
}

func (*pairsCmd) Help() string {
	return `A pair is one acquire/release cycle on an uncontended lock. Without --rate, each
connection starts a cycle when its previous one has ended, so a slow server receives less load. With
--rate, latency is measured from a cycle's scheduled start, which avoids coordinated omission.

Examples:

    doubledutch bench pairs
    doubledutch bench pairs --connections 1
    doubledutch bench pairs --rate 5000 --duration 1m
    doubledutch bench pairs --slots 1000000
    doubledutch bench pairs --metadata-size 1000 --server-pid "$(pidof doubledutch)"`
}

func (b *pairsCmd) Run(c *cmdutil.Console) error {
	plan := b.plan(loadgen.Pairs)
	plan.Names, plan.Slots, plan.Rate = b.Names, b.Slots, b.Rate
	b.warm(&plan)
	return b.measure(c, plan)
}

type handoffCmd struct {
	cycleFlags
	commonFlags
}

func (*handoffCmd) Help() string {
	return `Every connection waits for the same lock, releases it immediately, and waits again. A
handoff is the time from the start of a release until the next holder receives its grant.

Examples:

    doubledutch bench handoff
    doubledutch bench handoff --connections 1000 --duration 30s`
}

func (b *handoffCmd) Run(c *cmdutil.Console) error {
	plan := b.plan(loadgen.Handoff)
	b.warm(&plan)
	return b.measure(c, plan)
}

type holdCmd struct {
	Locks int     `default:"10000" placeholder:"N" help:"Number of locks to hold (default ${default})."`
	Rate  float64 `placeholder:"N" help:"Renewals per second, in total (default: each lock after a third of its TTL)."`
	commonFlags
}

func (*holdCmd) Help() string {
	return `Acquires the locks, renews them at regular intervals for --duration, and releases them.
The latency of a renewal is measured from its scheduled time.

Examples:

    doubledutch bench hold
    doubledutch bench hold --locks 1000000 --ttl 5m --server-pid "$(pidof doubledutch)"
    doubledutch bench hold --locks 10000 --rate 20000`
}

func (b *holdCmd) Run(c *cmdutil.Console) error {
	plan := b.plan(loadgen.Hold)
	plan.Locks, plan.Rate = b.Locks, b.Rate
	return b.measure(c, plan)
}

type waitCmd struct {
	commonFlags
}

func (*waitCmd) Help() string {
	return `Every connection waits for the same lock. Once all are queued, the lock stays held for
--duration, and then passes to each waiter once. Use --server-pid to see what the waiters cost.

Examples:

    doubledutch bench wait --connections 1000
    doubledutch bench wait --connections 10000 --server-pid "$(pidof doubledutch)"`
}

func (b *waitCmd) Run(c *cmdutil.Console) error { return b.measure(c, b.plan(loadgen.Wait)) }
