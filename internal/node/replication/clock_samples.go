package replication

import (
	"context"
	"slices"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node/raftutil"
)

// This file lets the leader find out what a majority of the voters' system clocks show.
//
// A sample is the offset of a system clock from cluster time, and so stays valid while both run. It
// is a range, because the leader knows only that the clock was read between its request and the
// response. For example, if it asks at the cluster time 10 s, is paused, and gets the response
// "12:00:00" at 13 s, the offset is between 11:59:47 and 11:59:50. The cluster's wall clock moves
// forward only to the low end of a range, and back only to its high end, so a pause misleads in
// neither direction.

// offsetRange bounds an offset from cluster time, in nanoseconds.
type offsetRange struct{ low, high int64 }

// SystemClock reads this node's system clock, in nanoseconds since the Unix epoch.
func (r *Replicator) SystemClock() int64 { return r.opts.Wall().UnixNano() }

// sampleMajority asks the voters for their clocks. In the result, a majority of them is at or above
// low, and a majority is at or below high. ok is false unless this node leads, and a majority responds.
//
// It returns as soon as a majority agrees. Otherwise it waits for the other voters, for up to a
// second, because their clocks can decide which side is wrong.
func (r *Replicator) sampleMajority(ctx context.Context) (majority offsetRange, ok bool) {
	sent, _, leads := r.cluster.LeaderTime()
	if !leads {
		return majority, false
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()

	var voters int
	servers := r.engine.Servers()
	responses := make(chan *offsetRange, len(servers))
	for _, server := range servers {
		if server.Suffrage == raftutil.Voter {
			voters++
			go func() { responses <- r.sampleVoter(ctx, server, sent) }()
		}
	}

	var samples []offsetRange
	for range voters {
		if sample := <-responses; sample != nil {
			samples = append(samples, *sample)
		}
		majority, ok = majorityOf(samples, voters)
		if ok && majority.high-majority.low <= int64(maxWallClockLead) {
			break
		}
	}
	return majority, ok
}

// sampleVoter reads the clock of a voter after the cluster time sent. It returns nil if it cannot.
func (r *Replicator) sampleVoter(ctx context.Context, voter raftutil.Server, sent locktable.Time) *offsetRange {
	var wall int64
	if voter.ID == r.cluster.ID() {
		wall = r.SystemClock()
	} else {
		status, err := r.cluster.Hello(ctx, string(voter.Address))
		if err != nil || raftutil.ServerID(status.GetName(), status.GetInstance()) != voter.ID {
			return nil
		}
		wall = status.GetWall()
	}

	received, _, leads := r.cluster.LeaderTime()
	if !leads {
		return nil
	}
	return &offsetRange{low: wall - int64(received), high: wall - int64(sent)}
}

// majorityOf returns the highest offset that a majority of the voters has certainly reached, and the
// lowest that a majority has certainly not passed. ok is false if there are too few samples.
func majorityOf(samples []offsetRange, voters int) (majority offsetRange, ok bool) {
	quorum := voters/2 + 1
	if len(samples) < quorum {
		return majority, false
	}

	var lows, highs []int64
	for _, sample := range samples {
		lows = append(lows, sample.low)
		highs = append(highs, sample.high)
	}
	slices.Sort(lows)
	slices.Sort(highs)
	return offsetRange{low: lows[len(lows)-quorum], high: highs[quorum-1]}, true
}
