package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	ddclient "github.com/doubledutch-lock/doubledutch/client"
)

const (
	renewalsRoundTrip = 190 * time.Millisecond
	// renewalsTTL is the default, and the shortest that the manual advises for distant nodes.
	renewalsTTL     = 30 * time.Second
	bystanderLeases = 100
	// ceilingTrials is the number of steps of the binary search for the ceiling.
	ceilingTrials = 3
	// recoveryTime is how long the acquires are watched after the large client has stopped.
	recoveryTime = 10 * time.Second
)

// A renewalPlace is the node that all clients of a trial use.
type renewalPlace struct {
	name string
	node int // an index of distantCluster.urls
	// The search for the ceiling stays between these numbers of leases. The renewals of the second
	// exceed what the node can commit, even if they are spread evenly.
	from, beyond int
}

var renewalPlaces = []renewalPlace{{"leader", 2, 12_000, 28_000}, {"follower", 0, 6_000, 14_000}}

// measureRenewals prints how many leases one client can hold on a distant cluster, and what half and
// twice that number cost other clients. The places are measured at the same time, on separate clusters,
// because the round trip is the bottleneck.
func measureRenewals(ctx context.Context, o *options) error {
	if o.at != "" && !slices.ContainsFunc(renewalPlaces, func(p renewalPlace) bool { return p.name == o.at }) {
		return errors.New("-at must be leader or follower")
	}
	return withBinary(ctx, o, func(shared string) error {
		var places sync.WaitGroup
		errs := make([]error, len(renewalPlaces))
		for i, place := range renewalPlaces {
			if o.at == "" || o.at == place.name {
				places.Go(func() { errs[i] = place.measure(ctx, o, shared) })
			}
		}
		places.Wait()
		return errors.Join(append(errs, ctx.Err())...)
	})
}

func (p renewalPlace) measure(ctx context.Context, o *options, shared string) error {
	isChosen := func(part string) bool { return o.only == "" || slices.Contains(strings.Split(o.only, ","), part) }
	onNewCluster := func(work func(context.Context, *distantCluster) error) error {
		return distantOurs.withAnyLeader(ctx, o, shared, distance{roundTrip: renewalsRoundTrip}, work)
	}

	ceiling := o.ceiling
	if ceiling == 0 {
		beyond := p.beyond
		for range ceilingTrials {
			leases := (max(ceiling, p.from) + beyond) / 2
			err := onNewCluster(func(ctx context.Context, c *distantCluster) error {
				large, err := startHolder(ctx, leases, c.urls[p.node])
				if err != nil {
					return err
				}
				pause(ctx, renewalsTTL)
				held, lost, err := large.stop()
				progress("at the %s: acquired %d of %d leases, and lost %d", p.name, held, leases, lost)
				if held == leases && lost == 0 {
					ceiling = leases
				} else {
					beyond = leases
				}
				return err
			})
			if err != nil {
				return err
			}
		}
		if ceiling == 0 {
			return fmt.Errorf("at the %s, the ceiling is below %d leases; try lower ones with -ceiling", p.name, beyond)
		}
		fmt.Printf("At the %s, the ceiling is at least %d leases, and below %d.\n", p.name, ceiling, beyond)
	}

	var errs []error
	if isChosen("half") {
		errs = append(errs, onNewCluster(func(ctx context.Context, c *distantCluster) error {
			return p.besideHolder(ctx, c, ceiling/2, true)
		}))
	}
	if isChosen("twice") {
		errs = append(errs, onNewCluster(func(ctx context.Context, c *distantCluster) error {
			return p.besideHolder(ctx, c, 2*ceiling, false)
		}))
	}
	return errors.Join(errs...)
}

// besideHolder prints what happens to a client with bystanderLeases, and to one that acquires, beside
// a client with that many leases. It then kills the leader, or else stops the large client.
func (p renewalPlace) besideHolder(ctx context.Context, c *distantCluster, leases int, killsLeader bool) error {
	urls := []string{c.urls[p.node]}
	if killsLeader && p.node != 0 { // the clients start at the first address
		urls = append(urls, c.urls[0])
	}
	bystander, err := ddclient.New(urls, quiet)
	if err != nil {
		return err
	}
	defer func() { _ = bystander.Close() }()
	kept := acquireMany(ctx, bystander, "bystander", bystanderLeases)
	acquirer, err := c.system.connect(urls)(ctx, 0)
	if err != nil {
		return err
	}
	defer acquirer.close()
	alone, _ := timeAcquires(ctx, acquirer, 3*time.Second)
	usual := median(alone)

	large, err := startHolder(ctx, leases, urls...)
	if err != nil {
		return err
	}
	beside, _ := timeAcquires(ctx, acquirer, renewalsTTL)
	report := fmt.Sprintf("At the %s, an acquire took %.2f s alone. Beside %d leases, it took %.2f s, and at worst %.1f times as long as alone.",
		p.name, usual, leases, median(beside), slices.Max(beside)/usual)

	if killsLeader {
		err = c.host.procs[slices.Index(c.service.urls, c.urls[len(c.urls)-1])].Process.Kill()
		pause(ctx, renewalsTTL)
		report += " The leader was then killed."
	}
	held, lost, stopErr := large.stop()
	if !killsLeader {
		after, ends := timeAcquires(ctx, acquirer, recoveryTime)
		var recovered float64
		for i, took := range after {
			if took > 2*usual {
				recovered = ends[i]
			}
		}
		report += fmt.Sprintf(" The last slow acquire ended %.1f s after the large client had stopped.", recovered)
	}
	fmt.Printf("%s The large client lost %d of %d leases, and the bystander %d of %d.\n", report, lost, held, countLost(kept), len(kept))
	return errors.Join(err, stopErr)
}

// timeAcquires acquires one free lock after another for the given time. It returns how long each
// acquire has taken, and when it has ended, in seconds. One that fails counts as taking the whole time.
func timeAcquires(ctx context.Context, c client, total time.Duration) (took, ends []float64) {
	for start := time.Now(); len(took) == 0 || time.Since(start) < total && ctx.Err() == nil; {
		begun := time.Now()
		lock, err := c.lock(ctx, fmt.Sprint("acquirer/", begun.UnixNano()))
		latency := total
		if err == nil {
			latency = time.Since(begun)
			go func() { _ = lock.unlock(ctx) }() // no name is used again
		}
		took, ends = append(took, latency.Seconds()), append(ends, time.Since(start).Seconds())
	}
	return took, ends
}
