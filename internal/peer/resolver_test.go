package peer

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// How long a lookup takes if the first name server is silent.
const slowLookup = 5 * time.Second

// nameServer gives the same response for every host.
type nameServer struct {
	mu      sync.Mutex // guards all below
	ip      string
	err     error
	delay   time.Duration
	lookups int
}

func (s *nameServer) set(ip string, err error, delay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ip, s.err, s.delay = ip, err, delay
}

func (s *nameServer) lookupIP(ctx context.Context, _ string) ([]net.IPAddr, error) {
	s.mu.Lock()
	ip, err, delay := s.ip, s.err, s.delay
	s.lookups++
	s.mu.Unlock()
	select {
	case <-time.After(delay):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if err != nil {
		return nil, err
	}
	return []net.IPAddr{{IP: net.ParseIP(ip)}}, nil
}

// The caller retries with a limit that is shorter than a lookup, as Raft does.
func TestDialSucceedsAlthoughLookupsOutlastItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dns := &nameServer{ip: "127.0.0.1", delay: slowLookup}
		network := tcp{resolver: newResolver(dns.lookupIP), beforeConnect: func() error { return errWouldDial }}
		dial := func() (took time.Duration, err error) {
			start := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), connectTimeout)
			defer cancel()
			_, err = network.Dial(ctx, "n2.test:7334")
			return time.Since(start), err
		}
		if took, err := dial(); took != connectTimeout || !strings.Contains(err.Error(), "DNS lookup of n2.test") {
			t.Errorf("the first dial took %v: %v", took, err)
		}
		time.Sleep(2 * slowLookup) // the lookup ends while no dial is waiting for it
		for range 20 {
			if took, err := dial(); took > freshLookupWait || !errors.Is(err, errWouldDial) {
				t.Errorf("a later dial took %v: %v", took, err)
			}
			time.Sleep(slowLookup / 10)
		}
		time.Sleep(slowLookup)
		dns.mu.Lock()
		defer dns.mu.Unlock()
		if dns.lookups != 3 {
			t.Errorf("got %d lookups, want the dials to share 3", dns.lookups)
		}
	})
}

func TestResolverFollowsChangesOfAHost(t *testing.T) {
	gone, timeout := &net.DNSError{IsNotFound: true}, &net.DNSError{IsTimeout: true}
	synctest.Test(t, func(t *testing.T) {
		dns := &nameServer{}
		r := newResolver(dns.lookupIP)
		for _, step := range []struct {
			what  string
			ip    string
			err   error
			delay time.Duration
			want  []string
		}{
			{"the first lookup is awaited", "127.0.0.1", nil, slowLookup, []string{"127.0.0.1"}},
			{"a prompt lookup applies at once", "127.0.0.2", nil, freshLookupWait / 2, []string{"127.0.0.2"}},
			{"a slow lookup is not awaited", "127.0.0.3", nil, slowLookup, []string{"127.0.0.2"}},
			{"it applies to the next dial", "", timeout, slowLookup, []string{"127.0.0.3"}},
			{"a timeout has changed nothing", "", gone, slowLookup, []string{"127.0.0.3"}},
			{"a host that is gone has no address", "", gone, slowLookup, nil},
		} {
			dns.set(step.ip, step.err, step.delay)
			if got, err := r.resolve(t.Context(), "n2.test"); !slices.Equal(got, step.want) || (err == nil) != (got != nil) {
				t.Errorf("%s: got %v, %v, want %v", step.what, got, err, step.want)
			}
			time.Sleep(2 * slowLookup)
		}
	})
}

func TestDialUsesKnownAddressesUnlessTheNameIsGone(t *testing.T) {
	failure := &net.DNSError{Err: "server misbehaving", IsTemporary: true}
	gone := &net.DNSError{Err: "no such host", IsNotFound: true}
	synctest.Test(t, func(t *testing.T) {
		dns := &nameServer{}
		network := tcp{resolver: newResolver(dns.lookupIP), beforeConnect: func() error { return errWouldDial }}
		for _, step := range []struct {
			what      string
			lookupErr error
			connects  bool
		}{
			{"no address is known yet", failure, false},
			{"the lookup succeeds", nil, true},
			{"the name server fails", failure, true},
			{"it fails again", failure, true},
			{"the name is deleted", gone, false},
			{"a later failure does not revive its address", failure, false},
		} {
			dns.set("127.0.0.1", step.lookupErr, 0)
			_, err := network.Dial(t.Context(), "n2.test:7334")
			if errors.Is(err, errWouldDial) != step.connects {
				t.Errorf("%s: got %v; want an attempt to connect: %v", step.what, err, step.connects)
			}
			if step.lookupErr != nil && !errors.Is(err, step.lookupErr) {
				t.Errorf("%s: the error omits the failed lookup: %v", step.what, err)
			}
		}
	})
}

func TestResolvedAddressIsCheckedBeforeConnecting(t *testing.T) {
	dns := &nameServer{ip: "192.0.2.1"}
	network := tcp{resolver: newResolver(dns.lookupIP), beforeConnect: func() error { return errWouldDial }}
	if _, err := network.Dial(t.Context(), "n2.test:7334"); !strings.Contains(err.Error(), "is not a loopback address") {
		t.Error(err)
	}
}

func TestHostWithSeveralAddresses(t *testing.T) {
	errRefused := errors.New("refused")
	for _, c := range []struct {
		ips     []string
		took    time.Duration
		wantErr error
	}{
		{[]string{"up", "silent"}, 0, nil},
		{[]string{"refuses", "up"}, 0, nil},
		{[]string{"silent", "up"}, nextAddressDelay, nil},
		{[]string{"slow", "up"}, nextAddressDelay, nil},
		{[]string{"slow", "refuses"}, time.Second, nil},
		{[]string{"refuses", "silent"}, connectTimeout, errRefused},
	} {
		synctest.Test(t, func(t *testing.T) {
			var open sync.WaitGroup // the bubble fails if a connection is never closed
			start := time.Now()
			conn, err := connectToAny(c.ips, func(ip string) (net.Conn, error) {
				switch ip {
				case "refuses":
					return nil, errRefused
				case "silent":
					time.Sleep(connectTimeout)
					return nil, context.DeadlineExceeded
				case "slow":
					time.Sleep(time.Second)
				}
				local, remote := net.Pipe()
				open.Go(func() { _, _ = io.Copy(io.Discard, remote) })
				return local, nil
			})
			if took := time.Since(start); took != c.took || !errors.Is(err, c.wantErr) {
				t.Errorf("%v: got %v after %v, want %v after %v", c.ips, err, took, c.wantErr, c.took)
			}
			if err == nil {
				_ = conn.Close()
			}
			time.Sleep(connectTimeout)
			open.Wait()
		})
	}
}
