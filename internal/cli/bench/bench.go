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

To compare two servers, run both on the same machine and compare their CPU time per operation. The
output warns you if the load generator uses most of the machine's CPU. The generator ignores proxy
environment variables, and spreads its connections evenly over all servers. After a failed request,
a connection backs off for 5 to 250 ms.

Exits with 1 if no operation succeeded in one of the phases, and with 2 if the servers belong to
different clusters.

Examples:

    doubledutch bench pairs
    doubledutch bench pairs --connections 256 --server http://a:7333,http://b:7333,http://c:7333
    doubledutch bench handoff --connections 32 --json | jq '.phases[0].latency[0].p99'

With --json, the output is one object. Times are in seconds and sizes in bytes.

    workload, interface, endpoints, connections
                  the load that you requested
    settings      warm_up, duration, ttl, rate (0 without --rate), names, locks, owner_size
                  and metadata_size
    server        its version, its number of nodes, and whether it is volatile (in-memory)
    interrupted   whether the run was stopped early
    left          leases and queue positions that could not be released, and will expire
    phases        the results of each phase; pairs and handoff have one phase

Each phase has these fields:

    name, seconds            the phase and its duration
    operations, per_second   the number and rate of successful operations
    outside       operations that finished during the warm-up or after the end of the phase,
                  and are not included in the other fields
    latency       for each timed step, its name (of), count, p50, p90, p99, p99_9 and max
    errors        failed requests by error code, or else by status, such as http_503;
                  transport errors are cannot_connect, connection_lost, no_answer_in_time
                  and malformed_answer
    most_served, least_served
                  the most and the fewest operations that any connection completed
    client_cpu    CPU time of the load generator
    server_cpu, server_memory_before, server_memory
                  with --server-pid, the servers' CPU time, and their resident memory at
                  the start and the end of the phase`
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
connection starts a cycle when its previous one has ended. That finds the maximum throughput, but
understates latency, because a slow server receives less load (coordinated omission). With --rate,
latency is measured from a cycle's scheduled start, as your users would see it.

Examples:

    doubledutch bench pairs
    doubledutch bench pairs --connections 1
    doubledutch bench pairs --rate 5000 --duration 1m
    doubledutch bench pairs --slots 1000000
    doubledutch bench pairs --metadata-size 1000 --server-pid "$(pidof doubledutch)"`
}

func (b *pairsCmd) Run(console *cmdutil.Console) error {
	plan := b.plan(loadgen.Pairs)
	plan.Names = b.Names
	plan.Slots = b.Slots
	plan.Rate = b.Rate
	b.warm(&plan)
	return b.measure(console, plan)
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

func (b *handoffCmd) Run(console *cmdutil.Console) error {
	plan := b.plan(loadgen.Handoff)
	b.warm(&plan)
	return b.measure(console, plan)
}

type holdCmd struct {
	Locks int     `default:"10000" placeholder:"N" help:"Number of locks to hold (default ${default})."`
	Rate  float64 `placeholder:"N" help:"Renewals per second, in total (default: each lock after a third of its TTL)."`
	commonFlags
}

func (*holdCmd) Help() string {
	return `Acquires the locks (phase "take"), renews them at regular intervals for --duration
("renew"), and releases them ("release"). The latency of a renewal is measured from its scheduled time.

Examples:

    doubledutch bench hold
    doubledutch bench hold --locks 1000000 --ttl 5m --server-pid "$(pidof doubledutch)"
    doubledutch bench hold --locks 10000 --rate 20000`
}

func (b *holdCmd) Run(console *cmdutil.Console) error {
	plan := b.plan(loadgen.Hold)
	plan.Locks = b.Locks
	plan.Rate = b.Rate
	return b.measure(console, plan)
}

type waitCmd struct {
	commonFlags
}

func (*waitCmd) Help() string {
	return `Every connection waits for the same lock. Once all are queued (phase "park"), the lock
stays held for --duration ("stay"), and then passes to each waiter once ("drain").
Use --server-pid to see what the waiters cost.

Examples:

    doubledutch bench wait --connections 1000
    doubledutch bench wait --connections 10000 --server-pid "$(pidof doubledutch)"`
}

func (b *waitCmd) Run(console *cmdutil.Console) error {
	return b.measure(console, b.plan(loadgen.Wait))
}
