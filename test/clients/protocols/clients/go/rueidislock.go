package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidislock"
)

// rueidislockClient runs 50 concurrent tasks over one connection.
var rueidislockClient = client{"github.com/redis/rueidis", []operation{
	{"50 tasks contend", func(address string) {
		locks := openRueidislock(address)
		defer locks.Close()
		var holders [10]atomic.Int32
		runTasks(func(i int) error {
			// WithContext would wait for TryNextAfter between attempts.
			for name := fmt.Sprint("contend:", i%len(holders)); ; time.Sleep(10 * time.Millisecond) {
				_, release, err := locks.TryWithContext(context.Background(), name)
				if errors.Is(err, rueidislock.ErrNotLocked) {
					continue
				} else if err != nil {
					return err
				}
				if holders[i%len(holders)].Add(1) > 1 {
					err = fmt.Errorf("two tasks hold %s", name)
				}
				time.Sleep(time.Millisecond)
				holders[i%len(holders)].Add(-1)
				release()
				return err
			}
		})
	}},
	{"50 tasks renew", func(address string) {
		locks := openRueidislock(address)
		defer locks.Close()
		runTasks(func(i int) error {
			held, release, err := locks.WithContext(context.Background(), fmt.Sprint("renew:", i))
			if err != nil {
				return err
			}
			defer release()
			time.Sleep(time.Second)
			return held.Err()
		})
	}},
}}

func openRueidislock(address string) rueidislock.Locker {
	locks, err := rueidislock.NewLocker(rueidislock.LockerOption{
		ClientOption:   rueidis.ClientOption{InitAddress: []string{address}, DisableCache: true},
		KeyMajority:    1,
		KeyValidity:    10 * time.Second,
		ExtendInterval: 100 * time.Millisecond,
		TryNextAfter:   10 * time.Second, // also the timeout of an acquire
	})
	must(err)
	return locks
}

func runTasks(task func(i int) error) {
	var wg sync.WaitGroup
	errs := make([]error, 50)
	for i := range errs {
		wg.Go(func() { errs[i] = task(i) })
	}
	wg.Wait()
	must(errors.Join(errs...))
}
