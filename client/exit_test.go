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

// exitVariable turns the test binary into an application that acquires or waits for a lock, and
// then exits in the way that the variable describes.
const exitVariable = "DDTEST_END"

// runExitingApp is that application. It prints "ready" when it is about to exit or to wait for a
// signal.
func runExitingApp(how, url string) {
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
		// OnPlace is called between two long polls. Delay "ready" until the next poll is in
		// progress, so that the server sees the connection close.
		printReady := func() { fmt.Println("ready") }
		_, err = c.Lock(ctx, "x", client.OnPlace(func(client.Place) { time.AfterFunc(time.Second/2, printReady) }))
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
		<-ctx.Done() // blocks forever if signals are not handled
	}
}

// Covers every row of the table for Go in docs/reference/client-shutdown.md.
func TestLockStateAfterProcessExit(t *testing.T) {
	if testing.Short() {
		t.Skip("takes real time; runs without -short")
	}
	for _, tt := range []struct {
		how    string
		signal syscall.Signal
		free   bool // the lock or queue position is freed immediately, not by a timeout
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
			program.Env = append(os.Environ(), exitVariable+"="+tt.how, "DDTEST_URL="+url)
			out, err := program.StdoutPipe()
			if err != nil {
				t.Fatal(err)
			}
			if err := program.Start(); err != nil {
				t.Fatal(err)
			}
			if network, err := bufio.NewReader(out).ReadString('\n'); network != "ready\n" {
				t.Fatalf("got output %q and error %v, want ready", network, err)
			}
			if tt.signal != 0 {
				_ = program.Process.Signal(tt.signal)
			}
			_ = program.Wait()
			if waits {
				if info := must[*client.LockInfo](t)(c.Get(ctx, "x")); tt.free && info.QueueLength > 0 {
					t.Error("the waiter is still in the queue")
				}
				// 5 s are expected; the rest is for slow machines
				for start := time.Now(); must[*client.LockInfo](t)(c.Get(ctx, "x")).QueueLength > 0; time.Sleep(100 * time.Millisecond) {
					if time.Since(start) > 11*time.Second {
						t.Fatal("the waiter has not left the queue")
					}
				}
				unlock(t, before)
			}
			l, err := c.TryLock(ctx, "x")
			if wantFree := tt.free || waits; wantFree != (err == nil) {
				t.Errorf("TryLock after the exit: got %v, want it to succeed: %v", err, wantFree)
			}
			if errors.Is(err, client.ErrHeld) {
				// 3 s are expected; the rest is for slow machines
				soon, cancel := context.WithTimeout(ctx, 11*time.Second)
				defer cancel()
				l = must[*client.Lease](t)(c.Lock(soon, "x"))
			}
			unlock(t, l)
		})
	}
}
