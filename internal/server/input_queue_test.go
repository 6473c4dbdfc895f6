package server_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/netutil"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
	"github.com/doubledutch-lock/doubledutch/test/support/memnet"
)

func TestOnlyRenewalsAndProbesSkipTheInputQueue(t *testing.T) {
	var got []string
	for _, route := range server.RouteTable() {
		if route.SkipsQueue {
			got = append(got, route.Pattern)
		}
	}
	slices.Sort(got)

	want := []string{
		"/healthz", "/readyz", "/v1/holds/renew",
		"/v1/locks/{name}/renew", "/v1/renew", "/v1/sessions/{id}/renew", "/v1/tasks/{name}/renew",
	}
	if !slices.Equal(got, want) {
		t.Errorf("these routes skip the queue: %v, want %v", got, want)
	}
}

// stallInput makes all queued input wait for the given time.
func stallInput(srv *server.Server, stall time.Duration) {
	probe := make(stuckProbe)
	time.AfterFunc(stall, func() { close(probe) })
	srv.Input().Start(probe, func() bool { return false })
}

// requireFastPath skips a test on platforms where net/http serves every connection. There, the bytes
// of a request wait in the queue before the server knows what it is.
func requireFastPath(t *testing.T) {
	t.Helper()
	if !netutil.SeesHangups {
		t.Skip("this platform has no fast path")
	}
}

func TestWhichRequestsWaitInTheInputQueue(t *testing.T) {
	const key = "0123456789abcdef0123456789abcdef"
	const body = `{"key":"` + key + `"}`
	for name, test := range map[string]struct {
		h2                 bool
		method, path, body string
		status             int
		waits              bool
	}{
		"an acquire":            {false, "POST", "/v1/locks/free", "", 200, true},
		"a release":             {false, "DELETE", "/v1/locks/held", "", 400, true},
		"an unknown path":       {false, "GET", "/nowhere", "", 404, true},
		"a renewal":             {false, "POST", "/v1/locks/held/renew", body, 200, false},
		"a health probe":        {false, "GET", "/healthz", "", 200, false},
		"a renewal over HTTP/2": {true, "POST", "/v1/locks/held/renew", body, 200, true},
	} {
		t.Run(name, func(t *testing.T) {
			if !test.waits {
				requireFastPath(t)
			}
			synctest.Test(t, func(t *testing.T) {
				srv, _, _ := servertest.StartTLS(t)
				srv.UseTLS(test.h2)
				srv.Want(200, "*", "POST", "/v1/locks/held", body)
				synctest.Wait()

				stallInput(srv.Server, time.Second)
				start := time.Now()
				srv.Want(test.status, "*", test.method, test.path, test.body)
				if took := time.Since(start); (took >= time.Second) != test.waits {
					t.Errorf("the request took %v while the queue stalled for 1s", took)
				}
			})
		})
	}
}

// One unusual request moves a connection to net/http for good, and a client may then reserve that
// connection for its renewals.
func TestRenewalsSkipTheInputQueueAfterLeavingTheFastPath(t *testing.T) {
	const body = `{"key":"0123456789abcdef0123456789abcdef"}`
	synctest.Test(t, func(t *testing.T) {
		srv, _, _ := servertest.StartTLS(t)
		srv.UseTLS(false)
		srv.Want(200, "*", "POST", "/v1/locks/held", body+strings.Repeat(" ", 5000))
		srv.Want(200, "*", "POST", "/v1/locks/held/renew", body)
		synctest.Wait()

		stallInput(srv.Server, time.Second)
		start := time.Now()
		srv.Want(200, "*", "POST", "/v1/locks/held/renew", body)
		if took := time.Since(start); took != 0 {
			t.Errorf("the renewal took %v while the queue stalled for 1s", took)
		}

		srv.Want(200, "*", "POST", "/v1/locks/free", "")
		if took := time.Since(start); took != time.Second {
			t.Errorf("the next acquire ended after %v, although the queue stalled for 1s", took)
		}
	})
}

// The fast path reads only 4 KiB, so net/http serves this request.
func TestLargeFirstRenewalSkipsTheInputQueue(t *testing.T) {
	requireFastPath(t)
	element := `{"lock":"held","key":"` + servertest.Key(1) + `"}`
	body := `{"renewals":[` + strings.Repeat(element+",", 32<<10/len(element)) + element + "]}"
	request := fmt.Sprintf("POST /v1/renew HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", len(body), body)

	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.Hold("held", 1, "")
		synctest.Wait()

		stallInput(srv.Server, time.Second)
		start := time.Now()
		conn := srv.Dial()
		for range 2 {
			if res := servertest.RoundTrip(t, conn, request); res.Status != http.StatusOK {
				t.Errorf("got %d %s", res.Status, res.Body)
			}
		}
		if took := time.Since(start); took != 0 {
			t.Errorf("the renewals took %v while the queue stalled for 1s", took)
		}
		time.Sleep(time.Second)
	})
}

// slowProbe makes each round of the input queue take this long.
type slowProbe time.Duration

func (p slowProbe) Wait() { time.Sleep(time.Duration(p)) }
func (slowProbe) Close()  {}

func TestOnlyHTTP2WaitsInTheInputQueueByTheByte(t *testing.T) {
	requireFastPath(t)
	// A round outlasts the time that a client has for its body while connections are scarce.
	const round = netutil.HurriedTimeout + time.Second
	padding := strings.Repeat(" ", 16_000)
	post := func(path, header, body string) string {
		return fmt.Sprintf("POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n%sContent-Length: %d\r\n\r\n%s",
			path, header, len(body), body)
	}

	for name, test := range map[string]struct {
		request string
		rounds  time.Duration
	}{
		"a large body":    {post("/v1/locks/free", "", "{}"+padding), 1},
		"a large header":  {post("/v1/locks/free", "Padding: "+strings.Repeat("x", 12_000)+"\r\n", "{}"), 1},
		"a large renewal": {post("/v1/locks/held/renew", "", `{"key":"`+servertest.Key(1)+`"}`+padding), 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				srv := servertest.Start(t, func(c *server.Config) { c.MaxConnections = 2 })
				srv.Hold("held", 1, "")
				conn := srv.Dial()
				synctest.Wait()

				srv.Server.Input().Start(slowProbe(round), func() bool { return false })
				start := time.Now()
				response := servertest.RoundTrip(t, conn, test.request)
				if took := time.Since(start); response.Status != 200 || took != test.rounds*round {
					t.Errorf("got %d after %v, want 200 after %d rounds of %v", response.Status, took, test.rounds, round)
				}
			})
		})
	}

	t.Run("HTTP/2", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			srv := servertest.Start(t)
			conn := srv.Dial()
			synctest.Wait()

			stallInput(srv.Server, time.Second)
			servertest.Send(t, conn, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
			synctest.Wait()
			servertest.Send(t, conn, "\x00\x00\x00\x04\x00\x00\x00\x00\x00") // an empty SETTINGS frame
			time.Sleep(time.Second / 2)
			if srv.Server.Input().Delay() == 0 {
				t.Error("the frame does not wait in the queue")
			}
			time.Sleep(time.Second)
		})
	})
}

func TestBusyServerSkipsAbandonedAcquires(t *testing.T) {
	if !netutil.SeesHangups {
		t.Skip("this platform cannot detect that a client has closed its connection")
	}
	key := servertest.Key(1)
	acquire := "POST /v1/locks/free HTTP/1.1\r\nHost: localhost\r\n\r\n"
	release := "DELETE /v1/locks/held HTTP/1.1\r\nHost: localhost\r\nLock-Key: " + key + "\r\n\r\n"

	for name, test := range map[string]struct {
		request            string
		isBusy, halfCloses bool
		grants, held       int
	}{
		"an abandoned acquire":         {acquire, true, false, 1, 1},
		"an acquire with a half-close": {acquire, true, true, 2, 2},
		"an abandoned release":         {release, true, false, 1, 0},
		"at a server that is not busy": {acquire, false, false, 2, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				srv := servertest.Start(t)
				srv.Hold("held", 1, "")
				if test.isBusy {
					probe := make(stuckProbe)
					defer close(probe)
					srv.Server.UseCPUProbe(probe)
					srv.Get("/healthz") // starts the probe
				}
				stallInput(srv.Server, time.Second)

				conn := srv.Dial()
				servertest.Send(t, conn, test.request)
				synctest.Wait()
				if test.halfCloses {
					_ = conn.(*memnet.Conn).CloseWrite()
				} else {
					_ = conn.Close()
				}
				time.Sleep(2 * time.Second)

				srv.Await("the expected grants", func(table *locktable.Table) bool {
					stats := table.Stats()
					return int(stats.LastToken) == test.grants && stats.Held == test.held
				})
			})
		})
	}
}

func TestShutdownServesTheWaitingInput(t *testing.T) {
	requireFastPath(t) // net/http drops a request that it reads after a shutdown has begun
	synctest.Test(t, func(t *testing.T) {
		srv, _, _ := servertest.StartTLS(t)
		srv.UseTLS(false)
		stallInput(srv.Server, time.Minute)
		time.AfterFunc(time.Second, func() { _ = srv.Server.Shutdown(t.Context()) })

		start := time.Now()
		srv.Want(404, "*", "GET", "/nowhere", "")
		if took := time.Since(start); took != time.Second {
			t.Errorf("the request took %v, although the shutdown began after 1s", took)
		}
		time.Sleep(time.Minute)
	})
}

func TestWaitingInputMakesTheServerBusy(t *testing.T) {
	requireFastPath(t)
	synctest.Test(t, func(t *testing.T) {
		srv, _, _ := servertest.StartTLS(t)
		srv.UseTLS(false)
		stallInput(srv.Server, 3*time.Second)
		go srv.Server.Input().Wait(1)
		time.Sleep(2 * time.Second)

		if got := srv.Want(200, "*", "GET", "/healthz", "").Header.Get("Server-Busy"); got != "cpu" {
			t.Errorf("Server-Busy is %q, want cpu", got)
		}
		if got := srv.Metric("input_queue_delay_seconds"); got != 2 {
			t.Errorf("the gauge is %v, want 2", got)
		}
		time.Sleep(time.Second)
	})
}
