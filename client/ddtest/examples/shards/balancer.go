package main

import (
	"context"
	"fmt"
	"log"
	"math/rand/v2"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
)

const (
	// memberTTL is how long a replica that has crashed keeps its share.
	memberTTL = 10 * time.Second
	// pollInterval is the time between two reads of the list of members.
	pollInterval = time.Second
)

// A balancer leads one replica's share of the shards.
//
// Every replica holds the same lock in shared mode, so the holders of that lock are the members. Each
// member computes the same assignment from that list, and campaigns only for its own shards. Members
// may briefly disagree, which is harmless: each shard is an election, and so never has two leaders.
type balancer struct {
	client *client.Client
	prefix string // of the names of all locks
	shards int
	work   func(ctx context.Context, shard int, lease *client.Lease) error // as for Lead

	stops map[int]func() // by shard; each ends a call of Lead, and waits for its return
}

// run returns when ctx is done, and all work has ended.
func (b *balancer) run(ctx context.Context) {
	b.stops = map[int]func(){}
	defer b.leadOnly(ctx, nil)

	follow := func(membership context.Context, self *client.Lease) error {
		for membership.Err() == nil {
			members, err := b.client.Get(membership, self.Name())
			if err != nil {
				return err
			}

			// The shards do not end with the membership, so a failed read stops no work.
			b.leadOnly(ctx, share(members.Holders, self.Token(), b.shards))
			sleep(membership, pollInterval)
		}
		return nil
	}

	for ctx.Err() == nil {
		err := b.client.Do(ctx, b.prefix+"members", follow, client.Shared(), client.TTL(memberTTL))
		if err != nil && ctx.Err() == nil {
			log.Printf("cannot rebalance the shards: %v", err)
		}
		sleep(ctx, pollInterval)
	}
}

// leadOnly campaigns for the wanted shards, and leaves all others.
func (b *balancer) leadOnly(ctx context.Context, wanted map[int]bool) {
	for shard := range b.shards {
		stop, isStarted := b.stops[shard]
		switch {
		case wanted[shard] && !isStarted:
			b.stops[shard] = b.startLeading(ctx, shard)
		case !wanted[shard] && isStarted:
			stop()
			delete(b.stops, shard)
		}
	}
}

func (b *balancer) startLeading(ctx context.Context, shard int) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	term := func(ctx context.Context, lease *client.Lease) error { return b.work(ctx, shard, lease) }

	go func() {
		defer close(done)
		// Lead fails if it is rejected at its start. No other replica campaigns for this shard.
		for ctx.Err() == nil {
			if err := b.client.Lead(ctx, fmt.Sprint(b.prefix, shard), "", term); err != nil {
				log.Printf("cannot lead shard %d: %v", shard, err)
			}
			sleep(ctx, pollInterval)
		}
	}()

	return func() {
		cancel()
		<-done
	}
}

// share returns the shards of the member whose fencing token is self.
//
// It is rendezvous hashing with a cap: each shard goes to the member with the highest score for it,
// among those that have less than an equal share. Most shards therefore stay where they are when a
// member joins or leaves, and with 16 shards, none of three members gets more than six.
func share(members []client.Holder, self uint64, shards int) map[int]bool {
	own := map[int]bool{}
	load := map[uint64]int{}

	for shard := range shards {
		var winner, bestScore uint64
		for _, member := range members {
			hasCapacity := load[member.Token]*len(members) < shards
			score := rand.NewPCG(member.Token, uint64(shard)).Uint64()
			if hasCapacity && score >= bestScore {
				winner = member.Token
				bestScore = score
			}
		}

		load[winner]++
		own[shard] = winner == self
	}
	return own
}

func sleep(ctx context.Context, duration time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(duration):
	}
}
