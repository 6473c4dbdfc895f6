package bench

import (
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
	"github.com/doubledutch-lock/doubledutch/internal/loadgen"
)

// Cmd measures a server.
type Cmd struct {
	Pairs   pairsCmd   `cmd:"" help:"Acquire and release free locks."`
	Handoff handoffCmd `cmd:"" help:"Pass one lock around among many waiting clients."`
	Hold    holdCmd    `cmd:"" help:"Hold many locks, and renew them."`
	Wait    waitCmd    `cmd:"" help:"Have many clients wait for one lock."`
}

// Help says what is common to all of them.
func (*Cmd) Help() string {
	return `Puts load on a server and prints its speed and costs. Each run uses its own names and releases its locks at the end. Ctrl-C ends
it early and prints the figures so far.

Examples:

    doubledutch bench pairs
    doubledutch bench pairs --connections 256 --server http://a:7333,http://b:7333,http://c:7333
    doubledutch bench handoff --connections 32 --json`
}

// pairsCmd is the workload of free locks.
type pairsCmd struct {
	Names int     `default:"1000000" placeholder:"N" help:"Number of names, divided among the connections (default ${default})."`
	Slots int     `placeholder:"N" help:"Give each lock N slots, and take one of them (default: no semaphore)."`
	Rate  float64 `placeholder:"N" help:"Begin N pairs a second in total, even if earlier ones have not ended (default: as fast as the server answers)."`
	cycleFlags
	commonFlags
}

// Help shows examples.
func (*pairsCmd) Help() string {
	return `A pair is an acquire and a release of a lock that nobody else wants. Without --rate each connection begins the next pair when the
one before has ended, so that a slow server is asked less. With --rate a pair counts from when it should have begun.

Examples:

    doubledutch bench pairs
    doubledutch bench pairs --connections 1
    doubledutch bench pairs --rate 5000 --duration 1m
    doubledutch bench pairs --slots 1000000
    doubledutch bench pairs --metadata-size 1000 --server-pid "$(pidof doubledutch)"`
}

// Run measures.
func (b *pairsCmd) Run(c *cmdutil.Console) error {
	plan := b.plan(loadgen.Pairs)
	plan.Names, plan.Slots, plan.Rate = b.Names, b.Slots, b.Rate
	b.warm(&plan)
	return b.measure(c, plan)
}

// handoffCmd is the workload of one lock that everybody wants.
type handoffCmd struct {
	cycleFlags
	commonFlags
}

// Help shows examples.
func (*handoffCmd) Help() string {
	return `Each connection waits for the same lock, releases it at once and waits again. A hand-off is the time from when its holder begins to
release it to when the next one knows that it has it.

Examples:

    doubledutch bench handoff
    doubledutch bench handoff --connections 1000 --duration 30s`
}

// Run measures.
func (b *handoffCmd) Run(c *cmdutil.Console) error {
	plan := b.plan(loadgen.Handoff)
	b.warm(&plan)
	return b.measure(c, plan)
}

// holdCmd is the workload of many held locks.
type holdCmd struct {
	Locks int     `default:"10000" placeholder:"N" help:"How many locks are held (default ${default})."`
	Rate  float64 `placeholder:"N" help:"Renewals a second, in all (default: each lock when a third of its lifetime has passed)."`
	commonFlags
}

// Help shows examples.
func (*holdCmd) Help() string {
	return `It takes the locks, renews each of them at even distances during --duration, and releases them. A renewal counts from when it was due.

Examples:

    doubledutch bench hold
    doubledutch bench hold --locks 1000000 --ttl 5m --server-pid "$(pidof doubledutch)"
    doubledutch bench hold --locks 10000 --rate 20000`
}

// Run measures.
func (b *holdCmd) Run(c *cmdutil.Console) error {
	plan := b.plan(loadgen.Hold)
	plan.Locks, plan.Rate = b.Locks, b.Rate
	return b.measure(c, plan)
}

// waitCmd is the workload of many waiters.
type waitCmd struct {
	commonFlags
}

// Help shows examples.
func (*waitCmd) Help() string {
	return `Every connection waits for one lock, which is held for --duration once they all stand in its queue. Then the lock goes round once.
What the waiting costs is seen with --server-pid.

Examples:

    doubledutch bench wait --connections 1000
    doubledutch bench wait --connections 10000 --server-pid "$(pidof doubledutch)"`
}

// Run measures.
func (b *waitCmd) Run(c *cmdutil.Console) error { return b.measure(c, b.plan(loadgen.Wait)) }
