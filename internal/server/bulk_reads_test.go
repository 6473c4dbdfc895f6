package server_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// slowPage is a backend whose first stale read takes a second, without blocking the lock table.
type slowPage struct {
	server.Backend
	started chan struct{}
}

func (b slowPage) ReadStale(read func(*locktable.Table, uint64, time.Duration)) {
	select {
	case b.started <- struct{}{}:
		time.Sleep(time.Second)
	default:
	}
	b.Backend.ReadStale(read)
}

func TestBulkReadsTakeTurns(t *testing.T) {
	for request, waits := range map[string]bool{
		"GET /v1/locks":                   true,
		"GET /v1/locks?consistency=stale": true,
		"GET /v1/holdings?owner=ann":      true,
		"GET /v1/tasks":                   true,
		"GET /v1/limits":                  true,
		"GET /v1/tokens":                  true,
		"GET /v1/attention":               true,
		"GET /v1/findings":                true,
		"GET /metrics":                    true,
		"GET /status":                     true,
		"SCAN 0":                          true,

		"GET /v1/locks/held":                                 false,
		"GET /v1/locks/held?consistency=stale":               false,
		"POST /v1/locks/held/renew?key=" + servertest.Key(1): false,
	} {
		t.Run(request, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				srv := servertest.Start(t, withRedis)
				srv.Hold("held", 1, "")
				synctest.Wait()

				backend := slowPage{srv.Backend, make(chan struct{}, 1)}
				srv.UseBackend(backend)
				go srv.Server.Service().ReadStalePage(func(*locktable.Table, uint64, time.Duration) {})
				synctest.Wait()

				start := time.Now()
				if method, path, _ := strings.Cut(request, " "); method != "SCAN" {
					srv.Want(200, "*", method, path, "")
				} else {
					conn := srv.DialPort("redis")
					servertest.Send(t, conn, request+"\r\n")
					if _, err := conn.Read(make([]byte, 1)); err != nil {
						t.Fatal(err)
					}
				}
				if took := time.Since(start); (took >= time.Second) != waits {
					t.Errorf("the request took %v while another page took 1s", took)
				}
				time.Sleep(time.Second)
			})
		})
	}
}
