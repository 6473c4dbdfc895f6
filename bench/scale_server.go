package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/loadgen"
)

// scaleServer is a durable DoubleDutch server with TLS, and the connections that put it under load.
type scaleServer struct {
	bench
	endpoint *loadgen.Endpoint
	address  string
	certs    certificates
	conns    []*doubledutchClient
	flags    []string // additional flags for the next start
}

// scaleConns is the number of concurrent connections.
const scaleConns = 64

// configure chooses the address and creates the certificate, which all starts share.
func (s *scaleServer) configure(ctx context.Context) (err error) {
	if s.address, err = address(); err != nil {
		return err
	}
	s.service = &service{dial: func(ctx context.Context, _ int) (client, error) { return s.dialOne(ctx) }}
	if s.certs, err = makeCertificates(ctx, s.host, s.service, 1); err != nil {
		return err
	}
	s.endpoint, err = loadgen.NewEndpoint("https://"+s.address, s.service.tls)
	return err
}

// start starts the server, on the data of the previous start if there was one.
func (s *scaleServer) start(ctx context.Context) error {
	args := append([]string{
		s.host.doubledutch(), "serve", "--listen", s.address, "--tls-cert", s.certs.cert(0), "--tls-key", s.certs.key(0),
		"--data-dir", s.data(), "--log-level", "error", "--quiet",
		// These limits apply whatever the machine's memory.
		"--max-locks", "2000000", "--max-sessions", "1000000", "--max-connections", "20000",
	}, s.flags...)
	err := s.host.start("", args...)
	if err != nil {
		return err
	}
	return s.awaitUp(ctx)
}

// awaitUp waits until the server grants a lock. It polls often enough to time a restart.
func (s *scaleServer) awaitUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		err := try(ctx, s.service)
		if err == nil {
			return nil
		}
		select {
		case <-time.After(5 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("the server did not become ready: %w\n%s", err, s.host.tail())
		}
	}
}

func (s *scaleServer) data() string { return filepath.Join(s.host.dir, "data") }

func (s *scaleServer) dialOne(ctx context.Context) (*doubledutchClient, error) {
	c, err := s.endpoint.Dial(ctx, time.Minute)
	if err != nil {
		return nil, err
	}
	return &doubledutchClient{conn: c}, nil
}

func (s *scaleServer) dialAll(ctx context.Context) error {
	s.conns = nil
	for range scaleConns {
		c, err := s.dialOne(ctx)
		if err != nil {
			return err
		}
		s.conns = append(s.conns, c)
	}
	return nil
}

func (s *scaleServer) closeAll() {
	for _, c := range s.conns {
		c.close()
	}
}

// end sends the server a signal and waits for it to exit.
func (s *scaleServer) end(signal syscall.Signal) error {
	cmd := s.host.procs[len(s.host.procs)-1]
	if err := cmd.Process.Signal(signal); err != nil {
		return err
	}
	err := cmd.Wait()
	s.host.procs = s.host.procs[:len(s.host.procs)-1]
	log := s.host.logs[len(s.host.logs)-1]
	s.host.logs = s.host.logs[:len(s.host.logs)-1]
	if signal == syscall.SIGKILL {
		err = nil
	}
	return errors.Join(err, log.Close())
}

// cost is the throughput of an operation and the server CPU time for each.
type cost struct {
	PerSecond float64 `json:"per_second"`
	ServerCPU float64 `json:"server_cpu_us"`
}

// all calls do once for each number below n, using all connections.
func (s *scaleServer) all(n int, do func(c *doubledutchClient, i int) error) (cost, error) {
	var next atomic.Int64
	return s.together(func(c *doubledutchClient, done *atomic.Int64) error {
		for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
			if err := do(c, i); err != nil {
				return err
			}
			done.Add(1)
		}
		return nil
	})
}

// forTime calls do with numbers below n, as often as possible for the duration of a measurement.
func (s *scaleServer) forTime(n int, do func(c *doubledutchClient, i int) error) (cost, error) {
	return s.during(s.time, n, do)
}

// during is like forTime, for the duration d.
func (s *scaleServer) during(d time.Duration, n int, do func(c *doubledutchClient, i int) error) (cost, error) {
	const stride = 7919 // a prime, to avoid sequential access
	var next atomic.Int64
	end := time.Now().Add(d)
	return s.together(func(c *doubledutchClient, done *atomic.Int64) error {
		for time.Now().Before(end) {
			if err := do(c, int(next.Add(1)*stride%int64(n))); err != nil {
				return err
			}
			done.Add(1)
		}
		return nil
	})
}

func (s *scaleServer) together(work func(c *doubledutchClient, done *atomic.Int64) error) (cost, error) {
	var done atomic.Int64
	errs := make([]error, len(s.conns))
	cpu, begun := s.host.cpu(), time.Now()
	var wg sync.WaitGroup
	for i, c := range s.conns {
		wg.Go(func() { errs[i] = work(c, &done) })
	}
	wg.Wait()
	took := time.Since(begun)
	return cost{PerSecond: float64(done.Load()) / took.Seconds(), ServerCPU: per(s.host.cpu()-cpu, done.Load())}, errors.Join(errs...)
}

// longTTL is long enough that nothing expires during the benchmark.
const longTTL = `"ttl":86400`

func scaleName(i int) string { return fmt.Sprintf("scale-%08d", i) }
func scaleKey(i int) string  { return fmt.Sprintf("%032d", i) }

func want200(a loadgen.Response, err error) error {
	if err == nil && a.Status != 200 {
		err = fmt.Errorf("got HTTP %d: %s", a.Status, a.Body)
	}
	return err
}

func acquireOne(c *doubledutchClient, i int) error {
	return want200(c.post("/v1/locks/"+scaleName(i), `{"key":"`+scaleKey(i)+`",`+longTTL+`}`))
}

func renewOne(c *doubledutchClient, i int) error {
	return want200(c.post("/v1/locks/"+scaleName(i)+"/renew", `{"key":"`+scaleKey(i)+`"}`))
}

// cycleOne acquires and releases a free lock.
func cycleOne(c *doubledutchClient, name string) error {
	h, err := c.lock(context.Background(), name)
	if err != nil {
		return err
	}
	return h.unlock(context.Background())
}

// size returns the total size of the files below dir, in bytes.
func size(dir string) (sum int64) {
	_ = filepath.WalkDir(dir, func(_ string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return nil // the file was deleted meanwhile
		}
		if info, err := d.Info(); err == nil {
			sum += info.Size()
		}
		return nil
	})
	return sum
}
