package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	ddclient "github.com/doubledutch-lock/doubledutch/client"
)

const (
	// acquireWorkers fill the batch in flight.
	acquireWorkers = 512
	// maxAcquireTime ends the acquires of a client whose renewals leave no room for them.
	maxAcquireTime = 30 * time.Second
	// mergePause makes all leases of a stopped client due together. A keeper adds those that have waited
	// for three quarters of their pause, which is a third of the TTL.
	mergePause = renewalsTTL / 4
)

// quiet suppresses a client's warning for each lost lease.
var quiet = ddclient.WithLogger(slog.New(slog.DiscardHandler))

// holder is a subprocess with one Go client that holds many leases.
type holder struct {
	cmd    *exec.Cmd
	input  io.Closer
	output io.Reader
	held   int
}

// startHolder returns when the holder has acquired its leases, and renews them in one burst. A client
// gets there by itself within minutes, because its keeper merges groups of leases but never splits them.
func startHolder(ctx context.Context, leases int, urls ...string) (*holder, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, self, append([]string{"-hold", strconv.Itoa(leases)}, urls...)...)
	cmd.Stderr = os.Stderr
	input, inputErr := cmd.StdinPipe()
	output, outputErr := cmd.StdoutPipe()
	if err := errors.Join(inputErr, outputErr, cmd.Start()); err != nil {
		return nil, err
	}

	h := &holder{cmd: cmd, input: input, output: bufio.NewReader(output)}
	if _, err := fmt.Fscanln(h.output, &h.held); err != nil {
		return nil, fmt.Errorf("starting a client with %d leases: %w", leases, err)
	}
	err = cmd.Process.Signal(syscall.SIGSTOP)
	pause(ctx, mergePause)
	return h, errors.Join(err, cmd.Process.Signal(syscall.SIGCONT))
}

// stop ends the holder, which releases nothing. It returns how many leases that has acquired and lost.
func (h *holder) stop() (held, lost int, err error) {
	closeErr := h.input.Close()
	_, err = fmt.Fscanln(h.output, &lost)
	return h.held, lost, errors.Join(closeErr, err, h.cmd.Wait())
}

// holdLeases is the holder's process. It prints how many leases it has acquired and, at the end of its
// input, how many of them it has lost.
func holdLeases(ctx context.Context, o *options) error {
	library, err := ddclient.New(flag.Args(), quiet)
	if err != nil {
		return err
	}
	leases := acquireMany(ctx, library, "large", o.hold)
	fmt.Println(len(leases))
	_, err = io.Copy(io.Discard, os.Stdin)
	fmt.Println(countLost(leases))
	return err
}

// acquireMany tries to acquire n locks within maxAcquireTime, and returns the leases that it gets.
func acquireMany(ctx context.Context, library *ddclient.Client, prefix string, n int) (leases []*ddclient.Lease) {
	var workers sync.WaitGroup
	var mu sync.Mutex
	var next atomic.Int64
	end := time.Now().Add(maxAcquireTime)
	for range acquireWorkers {
		workers.Go(func() {
			for i := next.Add(1); i <= int64(n) && time.Now().Before(end); i = next.Add(1) {
				if lease, err := library.Lock(ctx, fmt.Sprint(prefix, "/", i), ddclient.TTL(renewalsTTL)); err == nil {
					mu.Lock()
					leases = append(leases, lease)
					mu.Unlock()
				}
			}
		})
	}
	workers.Wait()
	return leases
}

func countLost(leases []*ddclient.Lease) (lost int) {
	for _, lease := range leases {
		if lease.Err() != nil {
			lost++
		}
	}
	return lost
}
