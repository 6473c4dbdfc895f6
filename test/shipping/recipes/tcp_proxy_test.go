//go:build linux && clients

package recipes

import (
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// startTCPProxy starts HAProxy in front of s, and returns its Redis and MySQL addresses and its
// statistics socket.
func startTCPProxy(t *testing.T, s *site, edits ...string) (front []string, stats string) {
	t.Helper()
	front, stats = harness.FreeAddresses(2), s.path("stats")
	edits = append(edits, WithStats(stats)...)
	edits = append(edits, "bind :6379", "bind "+front[0], "bind :3306", "bind "+front[1])
	for i := range s.addresses {
		edits = append(edits, fmt.Sprintf("10.0.0.%d:6379", i+1), s.redis[i]+s.checkPort(i), fmt.Sprintf("10.0.0.%d:3306", i+1), s.mysql[i])
	}
	c := HAProxyTCP.Command(t, s.dir, "", edits...)
	start(t, c.Env, c.Argv...)
	return front, stats
}

// If the backup servers hid a check that never passes, clients would stay on a frozen node.
func TestHAProxyDoesNotHideAMisconfiguredCheck(t *testing.T) {
	front, stats := startTCPProxy(t, startSite(t), "uri /readyz", "uri /ready")
	harness.Eventually(t, "the Redis checks fail", func() bool { return CheckServers(stats, "DOWN", 6) == nil })
	redis, err := net.Dial("tcp", front[0])
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = redis.Close() }()
	if !isClosedWithin(redis, hangTimeout/2) { // the node closes a silent connection after a minute
		t.Error("a Redis connection was forwarded")
	}
}

// When a node is marked down, its Redis clients must reconnect. Its MySQL clients must stay,
// because closing their connections would release their locks. While all nodes are down, new Redis
// connections wait until one is up.
func TestHAProxyClosesOnlyRedisConnectionsOfAFailedNode(t *testing.T) {
	s := startSite(t)
	front, stats := startTCPProxy(t, s)
	harness.Eventually(t, "all checks pass", func() bool { return CheckServers(stats, "L7OK", 9) == nil && CheckServers(stats, "UP", 9) == nil })

	config := s.http.Transport.(*http.Transport).TLSClientConfig.Clone()
	config.ServerName = host
	redis, err := tls.Dial("tcp", front[0], config)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = redis.Close() }()
	mysql, err := net.Dial("tcp", front[1])
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = mysql.Close() }()
	if _, err := mysql.Read(make([]byte, 1)); err != nil { // the greeting
		t.Fatal(err)
	}
	harness.Eventually(t, "HAProxy probes its connection to the node", func() bool { return hasKeepaliveTimer(t, s.mysql) })

	for _, n := range s.nodes {
		if err := n.Signal(syscall.SIGSTOP); err != nil { // so that only HAProxy can close connections
			t.Fatal(err)
		}
	}
	harness.Eventually(t, "all checks fail", func() bool { return CheckServers(stats, "DOWN", 6) == nil })
	if !isClosedWithin(redis, hangTimeout) {
		t.Error("the Redis connection is still open")
	}
	if isClosedWithin(mysql, time.Second) {
		t.Error("the MySQL connection was closed")
	}

	waiting, err := net.Dial("tcp", front[0])
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = waiting.Close() }()
	if isClosedWithin(waiting, time.Second) {
		t.Fatal("a new Redis connection was closed while no node was ready")
	}
	for _, n := range s.nodes {
		if err := n.Signal(syscall.SIGCONT); err != nil {
			t.Fatal(err)
		}
	}
	if !isClosedWithin(waiting, hangTimeout/2) { // the node closes a silent connection after a minute
		t.Error("a Redis connection stays on a backup server")
	}
}

// hasKeepaliveTimer reports whether a TCP connection to one of the addresses is due to send a probe.
func hasKeepaliveTimer(t *testing.T, addresses []string) bool {
	sockets := readFile(t, "/proc/net/tcp")
	return slices.ContainsFunc(addresses, func(address string) bool {
		remote := netip.MustParseAddrPort(address)
		// The remote address, the state "established", the queues, and the kind of timer.
		line := fmt.Sprintf(` %08X:%04X 01 \S+ 02:`, binary.NativeEndian.Uint32(remote.Addr().AsSlice()), remote.Port())
		return regexp.MustCompile(line).MatchString(sockets)
	})
}

// A connection that HAProxy gives up releases its MySQL locks, so the probes in both directions must
// outlast 30 seconds of packet loss. They must also notice a vanished machine within a minute.
func TestHAProxyProbesClientsAndNodesAlike(t *testing.T) {
	config := readFile(t, harness.InRepository("deploy/proxy/"+HAProxyTCP.file))
	for _, side := range []string{"clitcpka", "srvtcpka"} {
		var idle, interval, count int
		_, settings, _ := strings.Cut(config, "option "+side+"\n")
		if _, err := fmt.Sscanf(settings, " "+side+"-idle %ds\n "+side+"-intvl %ds\n "+side+"-cnt %d\n", &idle, &interval, &count); err != nil {
			t.Fatalf("%s: %v", side, err)
		}
		if firstToLast, total := interval*(count-1), idle+interval*count; firstToLast <= 30 || total > 60 {
			t.Errorf("%s: the probes span %d s, and end after %d s", side, firstToLast, total)
		}
	}
	// No probe is sent while data is unacknowledged.
	if n := strings.Count(config, ":3306 tcp-ut 60s\n"); n != 4 {
		t.Errorf("%d of the MySQL port and its three servers time out unacknowledged data, want 4", n)
	}
}

func isClosedWithin(conn net.Conn, d time.Duration) bool {
	_ = conn.SetReadDeadline(time.Now().Add(d))
	_, err := io.Copy(io.Discard, conn)
	return !errors.Is(err, os.ErrDeadlineExceeded)
}
