package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
)

// In these examples, serve starts a local test server.
func Example() {
	address, stop := serve()
	defer stop()
	ctx := context.Background()

	c, err := client.New([]string{address})
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = c.Close() }()

	lease, err := c.Lock(ctx, "database", client.TTL(10*time.Second))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("held:", lease.Err() == nil)
	// Do the work under lease.Context(), and send lease.Token() to the protected resource.

	if err := lease.Unlock(ctx); err != nil {
		log.Fatal(err)
	}
	fmt.Println("ended:", errors.Is(context.Cause(lease.Context()), client.ErrReleased))
	// Output:
	// held: true
	// ended: true
}

func ExampleClient_Do() {
	address, stop := serve()
	defer stop()
	c, err := client.New([]string{address})
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = c.Close() }()

	err = c.Do(context.Background(), "nightly", func(ctx context.Context, lease *client.Lease) error {
		fmt.Println("working alone on", lease.Name())
		return ctx.Err()
	})
	fmt.Println(err)
	// Output:
	// working alone on nightly
	// <nil>
}

func ExampleClient_TryLock() {
	address, stop := serve()
	defer stop()
	ctx := context.Background()
	c, err := client.New([]string{address}, client.WithOwner("worker-3"))
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = c.Close() }()

	first, err := c.TryLock(ctx, "report")
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = first.Unlock(ctx) }()

	_, err = c.TryLock(ctx, "report")
	var problem *client.Problem
	if errors.Is(err, client.ErrHeld) && errors.As(err, &problem) {
		fmt.Println("held by", problem.Holder.Owner)
	}
	// Output: held by worker-3
}

func ExampleClient_LockAll() {
	address, stop := serve()
	defer stop()
	ctx := context.Background()
	c, err := client.New([]string{address})
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = c.Close() }()

	lease, err := c.LockAll(ctx, []string{"accounts/alice", "accounts/bob", "rates"}, client.SharedFor("rates"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(lease.Names())
	_ = lease.Unlock(ctx)
	// Output: [accounts/alice accounts/bob rates]
}

func ExampleClient_Once() {
	address, stop := serve()
	defer stop()
	ctx := context.Background()
	c, err := client.New([]string{address})
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = c.Close() }()

	migrate := func(context.Context, *client.Claim) (string, error) {
		fmt.Println("migrating")
		return "version 42", nil
	}
	for range 2 {
		done, err := c.Once(ctx, "migrate-42", migrate, client.MaxAttempts(3))
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(done.Result, done.Mine)
	}
	// Output:
	// migrating
	// version 42 true
	// version 42 false
}

func ExampleClient_Campaign() {
	address, stop := serve()
	defer stop()
	ctx := context.Background()
	c, err := client.New([]string{address}, client.WithOwner("host-1"))
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = c.Close() }()

	term, err := c.Campaign(ctx, "scheduler", "http://10.0.0.7:8080")
	if err != nil {
		log.Fatal(err)
	}
	leader, err := c.Leader(ctx, "scheduler")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(leader.Owner, leader.Value)
	// Act as the leader until term.Context() is done.
	if err := term.Resign(ctx); err != nil {
		log.Fatal(err)
	}
	_, err = c.Leader(ctx, "scheduler")
	fmt.Println(errors.Is(err, client.ErrNoLeader))
	// Output:
	// host-1 http://10.0.0.7:8080
	// true
}

func ExampleClient_Open() {
	address, stop := serve()
	defer stop()
	ctx := context.Background()
	c, err := client.New([]string{address})
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = c.Close() }()

	session, err := c.Open(ctx, client.TTL(15*time.Second))
	if err != nil {
		log.Fatal(err)
	}
	first, err := session.Lock(ctx, "table")
	if err != nil {
		log.Fatal(err)
	}
	again, err := session.Lock(ctx, "table")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(first.Token() == again.Token())
	if err := session.End(ctx); err != nil { // releases all of its locks
		log.Fatal(err)
	}
	fmt.Println(errors.Is(again.Err(), client.ErrReleased))
	// Output:
	// true
	// true
}

func ExampleClient_Watch() {
	address, stop := serve()
	defer stop()
	ctx := context.Background()
	c, err := client.New([]string{address})
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = c.Close() }()

	for event, err := range c.Watch(ctx, client.OfLock("deploy")) {
		if err != nil {
			log.Fatal(err)
		}
		if event.Kind == client.EventBegan { // no later event is missed
			if err := c.Do(ctx, "deploy", func(context.Context, *client.Lease) error { return nil }); err != nil {
				log.Fatal(err)
			}
			continue
		}
		fmt.Println(event.Kind, event.Name)
		if event.Kind == "released" {
			break
		}
	}
	// Output:
	// granted deploy
	// released deploy
}

// One lease can hold permits of several semaphores, each with its own size.
func ExampleTakeFor() {
	address, stop := serve()
	defer stop()
	ctx := context.Background()
	c, err := client.New([]string{address})
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = c.Close() }()

	lease, err := c.LockAll(ctx, []string{"gpu", "licence"}, client.TakeFor(2, 8, "gpu"), client.SlotsFor(3, "licence"))
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = lease.Unlock(ctx) }()
	fmt.Println("GPUs", lease.PermitsOf("gpu"), "and licence", lease.PermitsOf("licence"))
	// Output: GPUs [1 2] and licence [1]
}
