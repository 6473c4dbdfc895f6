package replication

import "time"

// These values were tuned by measurement. With three nodes and 64 clients, an entry holds 45 to 50
// commands instead of 21, which cuts CPU per command by a fifth, raises throughput by a fifth, and
// lowers latency. One durable node gains a fifth with 16 clients and 8 % with 64. There is no
// change with 256 clients or in memory.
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
	// With fewer expected senders, waiting would add more latency than it saves.
	minBatchSenders = 8
	// After two timeouts in a row, this many batches are sent without waiting.
	batchCooldown = 16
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
	queue       *queue
	delayFactor float64
	senders     float64       // moving average of the number of concurrent senders
	lastTook    time.Duration // how long the previous batch took
	timeouts    int           // consecutive waits that timed out
	cooldown    int           // batches left to send without waiting
	timer       *time.Timer
}

func newBatcher(q *queue, singleServer bool) *batcher {
	b := &batcher{queue: q, delayFactor: clusterDelayFactor, timer: time.NewTimer(maxBatchDelay)}
	if singleServer {
		b.delayFactor = singleServerDelayFactor
	}
	return b
}

// wait returns when the queued commands should be sent. It does not block if the queue is empty.
func (b *batcher) wait() {
	expected := int(b.senders * batchFraction)
	switch {
	case expected < minBatchSenders || b.queue.len() == 0:
		return
	case b.cooldown > 0:
		b.cooldown--
		return
	}
	b.timer.Reset(min(time.Duration(b.delayFactor*float64(b.lastTook)), maxBatchDelay))
	if b.queue.awaitSenders(expected, b.timer.C) {
		b.timeouts = 0
	} else if b.timeouts++; b.timeouts > 1 {
		b.timeouts, b.cooldown = 1, batchCooldown
	}
}

// done records that a batch from that many senders, sent at the given time, has completed.
func (b *batcher) done(senders int, sent time.Time) {
	b.senders = (b.senders + float64(senders+b.queue.senderCount())) / 2
	b.lastTook = time.Since(sent)
}
