package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// A language has a DoubleDutch client, and the libraries that its users would pick instead.
type language struct {
	name        string
	etcd, redis string // the libraries' names
	warmUp      int    // as a multiple of the time of a measurement
	prepare     prepareFunc
}

func languages() []language {
	return []language{
		{"Python with threads", "etcd3gw", "redis-py", scriptWarmUp, preparePython("cycles.py")},
		{"Python with asyncio", "etcd3aio", "redis-py", scriptWarmUp, preparePython("cycles_asyncio.py")},
		{"TypeScript", "etcd3", "redis-semaphore", nodeWarmUp, prepareTypeScript},
		{"Java", "jetcd", "redisson", jvmWarmUp, prepareJava},
	}
}

// target is a running system, with a function that returns the URL for its clients.
type target struct {
	*bench
	url func(context.Context, *service) (string, error)
}

// targets are the systems that the libraries use. They all run throughout the comparison.
type targets struct{ ours, etcd, redis target }

// compareLanguages compares each language's client with its etcd and Redis libraries, and updates
// the performance page. It publishes nothing if a measurement fails.
func compareLanguages(ctx context.Context, o *options) error {
	r := &languageResults{}
	if o.render {
		if err := readResults(o, languagesFile, r); err != nil {
			return err
		}
		return r.publish(o)
	}
	err := withBinary(ctx, o, func(shared string) error {
		if err := buildEtcd(ctx, o, shared); err != nil {
			return err
		}
		run := newResults(ctx, o, nil, shared)
		r = &languageResults{Date: run.Date, Version: run.Version, Machine: run.Machine, Seconds: run.Seconds, Rounds: run.Rounds}
		r.Monitor = startMonitor(ctx, func() probe { return probeMachine(shared) })
		return r.measure(ctx, o, shared)
	})
	if err != nil {
		return err
	}
	if err := saveResults(o, languagesFile, r); err != nil {
		return err
	}
	progress("done")
	return r.publish(o)
}

func (r *languageResults) measure(ctx context.Context, o *options, shared string) error {
	t := targets{target{url: followerURL}, target{url: etcdLeader}, target{url: redisURL}}
	for _, system := range []struct {
		target *target
		start  startFunc
	}{{&t.ours, production.start}, {&t.etcd, etcdThree().start}, {&t.redis, startRedisWithTLS}} {
		h, err := newHost(shared)
		if err != nil {
			return err
		}
		defer h.stop()
		s, err := system.start(ctx, h)
		if err != nil {
			return err
		}
		system.target.bench = &bench{host: h, service: s, warmUp: o.time / 6, time: o.time, monitor: r.Monitor}
	}
	r.Etcd, r.Redis = t.etcd.service.version, t.redis.service.version
	for _, l := range languages() {
		if !wanted(l.name, o.only) {
			continue
		}
		result, err := l.measure(ctx, o, t)
		if err != nil {
			return fmt.Errorf("%s: %w", l.name, err)
		}
		r.Languages = append(r.Languages, result)
	}
	return nil
}

// measure lets the three libraries take turns, round by round. Their drivers stay alive between
// their turns, so that each is warmed up only once.
func (l language) measure(ctx context.Context, o *options, t targets) (_ *languageResult, err error) {
	// If a library hangs, this ends its driver.
	ctx, cancel := context.WithTimeout(ctx, 30*time.Minute+time.Duration(4*(o.rounds+l.warmUp))*o.time)
	defer cancel()
	r := &languageResult{l.name, libraryResult{Library: ourLibrary}, libraryResult{Library: l.etcd}, libraryResult{Library: l.redis}}
	type library struct {
		target
		result  *libraryResult
		command []string
		driver  *driver
	}
	all := []*library{{target: t.ours, result: &r.Ours}, {target: t.etcd, result: &r.Etcd}, {target: t.redis, result: &r.Redis}}
	for _, e := range all { // before any driver starts, because this may reinstall a library
		progress("%s: preparing %s", l.name, e.result.Library)
		if e.command, err = l.prepare(ctx, o.root, e.host.shared, e.result.Library); err != nil {
			return nil, err
		}
	}
	for _, e := range all {
		var url string
		if url, err = e.url(ctx, e.service); err != nil {
			return nil, err
		}
		if e.driver, err = startDriver(ctx, e.service, url, e.command); err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, e.driver.stop()) }()
	}
	// The warm-ups alternate too. After a long pause, a JVM reconnects and compiles much of its code again.
	progress("%s: warming up", l.name)
	for range l.warmUp {
		for _, e := range all {
			if _, err := e.driver.run(o.time); err != nil {
				return nil, fmt.Errorf("%s: %w", e.result.Library, err)
			}
		}
	}
	for round := range o.rounds {
		progress("%s: round %d", l.name, round+1)
		for _, e := range all {
			run, err := e.driverCycles(ctx, e.driver)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", e.result.Library, err)
			}
			e.result.Runs = append(e.result.Runs, *run)
		}
		slices.Reverse(all) // so that a drift in the machine's speed favours none
	}
	return r, nil
}
