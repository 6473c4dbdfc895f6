//go:build linux && clients

package hosts

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// timeToNoticeTrigger is ample for a job that is still active, which asks at least every five seconds
// whether it is due. A job that has stopped gives no sign, so the tests must wait this long.
const timeToNoticeTrigger = 8 * time.Second

// A webHost returns the command that serves an application at an address. The application runs the
// job shop/report, and has an endless response at /stream.
type webHost func(address string) harness.Command

// A streamingReplica is a web server with a run in progress, and with a stream that delays its shutdown.
type streamingReplica struct {
	*replica
	server    *harness.Server
	stream    net.Conn
	finishRun func()
}

func startStreamingReplica(t *testing.T, host webHost) streamingReplica {
	address := harness.FreeAddresses(1)[0]
	server := startServerWithDueRun(t, "shop/report")
	web := startReplica(t, server, host(address))

	finishRun := web.awaitWork(t)
	stream := beginRequest(t, address, "GET /stream", http.StatusOK)
	return streamingReplica{replica: web, server: server, stream: stream, finishRun: finishRun}
}

// testDrain sends SIGTERM to a web server during a run and a stream. It must finish that run, and
// start no other.
func testDrain(t *testing.T, host webHost) {
	web := startStreamingReplica(t, host)
	must(t, web.Signal(syscall.SIGTERM))
	web.checkLastRun(t)
}

// testDrainWithLeader is testDrain for an application that also leads, and prints "leading" when it
// does. The leader must resign without waiting for the run or the stream.
func testDrainWithLeader(t *testing.T, host webHost) {
	web := startStreamingReplica(t, host)
	web.await(t, "it is elected", func() bool { return strings.Contains(web.output.String(), "leading") })

	must(t, web.Signal(syscall.SIGTERM))
	web.await(t, "the leader resigns", func() bool { return web.count(http.MethodDelete) > 0 })

	web.checkLastRun(t)
	checkReleasedOnce(t, web.replica)
}

// checkLastRun lets the run finish, and makes another one due. It then ends the stream, and waits for
// the replica's exit.
func (web streamingReplica) checkLastRun(t *testing.T) {
	web.finishRun()
	web.await(t, "the replica completes its run", func() bool { return web.count("complete") == 1 })

	trigger(t, web.server, "shop/report")
	time.Sleep(timeToNoticeTrigger)
	if web.hasStartedWork() {
		t.Fatal("the replica has started a run after SIGTERM")
	}
	if web.IsGone() {
		t.Fatal("the replica has not waited for its stream")
	}

	must(t, web.stream.Close())
	harness.Eventually(t, "the replica exits", web.IsGone)
}

// beginRequest sends the head of a request, such as "GET /stream", as soon as the address accepts
// connections. It waits for the head of a response, and leaves the connection open.
func beginRequest(t *testing.T, address, request string, wantStatus int, headers ...string) net.Conn {
	t.Helper()

	var conn net.Conn
	harness.Eventually(t, "the application listens", func() bool {
		var err error
		conn, err = net.Dial("tcp", address)
		return err == nil
	})
	t.Cleanup(func() { _ = conn.Close() })
	must(t, conn.SetDeadline(time.Now().Add(harness.HangTimeout)))

	head := append([]string{request + " HTTP/1.1", "Host: " + address}, headers...)
	_, err := fmt.Fprint(conn, strings.Join(head, "\r\n"), "\r\n\r\n")
	must(t, err)

	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	must(t, err)
	if response.StatusCode != wantStatus {
		t.Fatalf("%s has the status %d, want %d", request, response.StatusCode, wantStatus)
	}
	return conn
}
