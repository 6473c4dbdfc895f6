package replication

import (
	"math"
	"time"
)

// These values were tuned by measurement. With three nodes and 64 clients, an entry holds 45 to 50
// commands instead of 21, which cuts CPU per command by a fifth, raises throughput by a fifth, and
// lowers latency. Four busy clients gain a third. A contended lock gains a fifth, because the new
// holder's release and the previous holder's next acquire share an entry. One durable node gains a
// fifth with 16 clients and 8 % with 64. There is no change with 256 clients or in memory.
const (
	// The fraction of the expected senders to wait for.
	batchFraction = 0.9
	// How long a batch may wait, as a multiple of the time that the previous one took. An entry costs
	// a cluster more, so larger batches are worth a longer wait: 3 instead of 1.5 saves a tenth of
	// its CPU, but would cost a single server 8 % of its throughput.
	singleServerDelayFactor, clusterDelayFactor = 1.5, 3
	// The limit of that wait matters on slow disks: where a batch took 6 to 10 ms, 10 ms gave an
	// eighth more throughput than 5 ms.
	maxBatchDelay = 10 * time.Millisecond
	// With fewer expected senders, such a wait would often succeed by chance, and add more latency
	// than it saves. A single server then does not wait, and a cluster only briefly: by
	// delayFactorPerSender for each sender. A factor of 0.375 already slowed independent commands.
	manySenders          = 8
	delayFactorPerSender = 0.25
	// After two timeouts in a row, this many batches are sent without waiting.
	batchCooldown = 16
	// After brief waits, that number doubles each time up to this limit, so that independent commands
	// are rarely delayed. It falls by an eighth with each successful wait.
	maxBriefCooldown = 128
)

// batcher delays a batch briefly when more commands are likely to arrive.
//
// A batch responds to all its senders at once, and many send their next command immediately.
// Without a delay, those that miss the next batch join the one after, and the senders settle into
// two alternating groups at twice the cost. If commands arrive independently, waiting times out and
// the batcher mostly stops doing it.
//
// It counts senders, not commands: a pipelining client or a forwarding follower sends many commands
// at once, but nothing more until it has their outcomes.
type batcher struct {
	queue         *queue
	singleServer  bool
	senders       float64       // moving average of the number of concurrent senders
	lastTook      time.Duration // how long the previous batch took
	timedOut      bool          // the previous wait timed out
	cooldown      int           // batches left to send without waiting
	briefCooldown int           // the next cooldown after brief waits
	timer         *time.Timer
}

func newBatcher(q *queue, singleServer bool) *batcher {
	return &batcher{queue: q, singleServer: singleServer, briefCooldown: batchCooldown, timer: time.NewTimer(maxBatchDelay)}
}

// wait returns when the queued commands should be sent. It does not block if the queue is empty.
func (b *batcher) wait() {
	expected := int(math.Round(b.senders * batchFraction))
	limit := min(time.Duration(b.delayFactor(expected)*float64(b.lastTook)), maxBatchDelay)
	switch {
	case limit == 0 || b.queue.len() == 0:
		return
	case b.cooldown > 0:
		b.cooldown--
		return
	}
	began := time.Now()
	b.timer.Reset(limit)
	arrived := b.queue.awaitSenders(expected, b.timer.C)
	b.recordWait(expected, arrived, time.Since(began)-limit)
}

// recordWait starts a cooldown if waiting does not pay. overrun is how long the wait lasted beyond
// its limit.
func (b *batcher) recordWait(expected int, arrived bool, overrun time.Duration) {
	// The timers of an idle process fire up to a millisecond late, which is most of a brief wait.
	isBrief := expected < manySenders
	timedOut := !arrived || (isBrief && overrun > 0)
	switch {
	case !timedOut:
		b.briefCooldown = max(batchCooldown, b.briefCooldown-b.briefCooldown/8)
	case b.timedOut && isBrief:
		b.cooldown, b.briefCooldown = b.briefCooldown, min(maxBriefCooldown, 2*b.briefCooldown)
	case b.timedOut:
		b.cooldown = batchCooldown
	}
	b.timedOut = timedOut
}

// delayFactor returns how long to wait for that many senders, as a multiple of lastTook.
func (b *batcher) delayFactor(expected int) float64 {
	switch {
	case expected >= manySenders && b.singleServer:
		return singleServerDelayFactor
	case expected >= manySenders:
		return clusterDelayFactor
	case expected > 1 && !b.singleServer:
		return float64(expected) * delayFactorPerSender
	}
	return 0
}

// done records that a batch from that many senders, sent at the given time, has completed.
func (b *batcher) done(senders int, sent time.Time) {
	b.senders = (b.senders + float64(senders+b.queue.senderCount())) / 2
	b.lastTook = time.Since(sent)
}
