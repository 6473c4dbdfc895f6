package client_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
)

// endVariable makes this test binary a program that takes a lock, or waits for it, and ends in the way that the variable names.
const endVariable = "DDTEST_END"

// ending is a program that is about to end. It tells that it has got as far as that, and waits for a signal if one is to end it.
func ending(how, url string) {
	kind, way, _ := strings.Cut(how, " ")
	ctx := context.Background()
	if !strings.HasPrefix(way, "plain") {
		var stop context.CancelFunc
		ctx, stop = signal.NotifyContext(ctx, syscall.SIGTERM, os.Interrupt)
		defer stop()
	}
	c, err := client.New([]string{url}, client.WithOwner("program"))
	if err != nil {
		panic(err)
	}
	defer func() { _ = c.Close() }()
	if kind == "waits" {
		// It is told of its place between two requests. A client that dies in that moment is taken for one that was sent away.
		said := func() { fmt.Println("ready") }
		_, err = c.Lock(ctx, "x", client.OnPlace(func(client.Place) { time.AfterFunc(time.Second/2, said) }))
		fmt.Println(err)
		return
	}
	lease, err := c.Lock(ctx, "x", client.TTL(3*time.Second))
	if err != nil {
		panic(err)
	}
	defer func() { _ = lease.Unlock(ctx) }()
	fmt.Println("ready")
	switch way {
	case "return":
	case "panic":
		panic("the end")
	case "exit":
		os.Exit(0)
	case "goexit":
		done := make(chan struct{})
		go func() {
			defer close(done)
			_ = c.Do(ctx, "y", func(context.Context, *client.Lease) error { runtime.Goexit(); return nil })
		}()
		<-done
	default:
		<-ctx.Done() // for ever, if nobody listens to signals
	}
}

// Every row of the table "When the program ends" in docs/clients/go.md.
func TestEndOfAProgram(t *testing.T) {
	for _, tt := range []struct {
		how    string
		signal syscall.Signal
		free   bool // at once; else when the ttl has passed, or the place after some seconds
	}{
		{"holds return", 0, true},
		{"holds panic", 0, true},
		{"holds goexit", 0, true},
		{"holds context", syscall.SIGTERM, true},
		{"holds context", syscall.SIGINT, true},
		{"holds exit", 0, false},
		{"holds plain", syscall.SIGTERM, false},
		{"waits context", syscall.SIGTERM, true},
		{"waits plain", syscall.SIGTERM, false},
		{"waits plain", syscall.SIGKILL, false},
	} {
		t.Run(fmt.Sprint(tt.how, " ", tt.signal), func(t *testing.T) {
			t.Parallel()
			url, stop := serve()
			t.Cleanup(stop)
			c, ctx := dial(t, url), within(t)
			waits := strings.HasPrefix(tt.how, "waits")
			var before *client.Lease
			if waits {
				before = must[*client.Lease](t)(c.Lock(ctx, "x"))
			}
			program := exec.CommandContext(ctx, os.Args[0])
			program.Env = append(os.Environ(), endVariable+"="+tt.how, "DDTEST_URL="+url)
			out, err := program.StdoutPipe()
			if err != nil {
				t.Fatal(err)
			}
			if err := program.Start(); err != nil {
				t.Fatal(err)
			}
			if line, err := bufio.NewReader(out).ReadString('\n'); line != "ready\n" {
				t.Fatalf("it printed %q, %v", line, err)
			}
			if tt.signal != 0 {
				_ = program.Process.Signal(tt.signal)
			}
			_ = program.Wait()
			if waits {
				if info := must[*client.LockInfo](t)(c.Get(ctx, "x")); tt.free && info.QueueLength > 0 {
					t.Error("its place is left")
				}
				unlock(t, before)
			}
			l, err := c.TryLock(ctx, "x")
			if tt.free != (err == nil) && !(waits && err == nil) { // a place may be gone by now
				t.Errorf("afterwards the lock is free: %v, want %v", err, tt.free)
			}
			if errors.Is(err, client.ErrHeld) {
				soon, cancel := context.WithTimeout(ctx, 11*time.Second) // 5, on a slow machine
				defer cancel()
				l = must[*client.Lease](t)(c.Lock(soon, "x"))
			}
			unlock(t, l)
		})
	}
}
