package replication

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/node/nodeerr"
)

func TestQueueOrderAndBounds(t *testing.T) {
	q := newQueue()
	var want []*request
	for range maxBatch + 10 {
		p := &request{cmd: &command.Command{}, queueLimit: len(want) + 1}
		want = append(want, p)
		if err := q.put(p); err != nil {
			t.Fatal(err)
		}
	}
	if err := q.put(&request{queueLimit: len(want)}); !errors.Is(err, nodeerr.ErrOverloaded) {
		t.Errorf("got error %v", err)
	}
	got := q.take(nil)
	if len(got) != maxBatch {
		t.Fatalf("a batch of %d", len(got))
	}
	got = append(got, q.take(nil)...)
	for i, p := range want {
		if got[i] != p {
			t.Fatalf("command %d out of order", i)
		}
	}
}

func TestBacklogIsMoreThanAFullBatch(t *testing.T) {
	r := &Replicator{queue: newQueue()}
	for queued := 1; queued <= maxBatch+1; queued++ {
		if err := r.queue.put(&request{cmd: &command.Command{}, queueLimit: maxQueued}); err != nil {
			t.Fatal(err)
		}
		if got := r.HasBacklog(); got != (queued > maxBatch) {
			t.Fatalf("with %d queued commands, HasBacklog() = %v", queued, got)
		}
	}
}

// Shutdown must also wait for a background command that has just been taken from the queue.
func TestQueueIsBusyUntilBackgroundCommandFinishes(t *testing.T) {
	q := newQueue()
	if err := q.putBackground(command.FromAbandon(&command.Abandon{}), time.Hour); err != nil {
		t.Fatal(err)
	}
	for _, outcome := range []error{nodeerr.ErrUnavailable, nil} {
		batch := q.take(nil)
		if len(batch) != 1 || q.isIdle() {
			t.Fatalf("%d commands were taken; idle: %v", len(batch), q.isIdle())
		}
		batch[0].finish(outcome)
	}
	q.close()
	if err := q.putBackground(command.FromAbandon(&command.Abandon{}), time.Hour); err == nil || !q.isIdle() {
		t.Errorf("after one completed and one rejected command (%v), idle: %v", err, q.isIdle())
	}
}

// The storage has room for an entry of about 256 KiB even when the disk is full.
func TestLargeCommandsMakeSmallerBatches(t *testing.T) {
	q := newQueue()
	large := command.FromFinishTask(&command.FinishTask{Text: strings.Repeat("x", 60<<10)})
	for range 10 {
		if err := q.put(awaited(large)); err != nil {
			t.Fatal(err)
		}
	}
	if got := len(q.take(nil)); got != 5 {
		t.Errorf("got a batch of %d commands of 60 KiB, want 5", got)
	}
}

func TestBackgroundCommandIsDroppedAfterItsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue()
		if err := q.putBackground(noop, time.Minute); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		finishAll(q.take(nil), nodeerr.ErrUnavailable)
		if !q.isIdle() {
			t.Error("the command is retried")
		}
	})
}
