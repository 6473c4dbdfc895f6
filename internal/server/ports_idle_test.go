package server_test

import (
	"bufio"
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/frontend/redis"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

func withRedis(c *server.Config) {
	c.Ports = []server.Port{{Name: "redis", Listen: "localhost:0", Serve: redis.New(slog.New(slog.DiscardHandler)).Serve}}
}

func TestPortClosesIdleConnectionThatIsNotAdmitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn := servertest.Start(t, withRedis, servertest.WithAPIKey).DialPort("redis")
		_ = conn.SetDeadline(time.Now().Add(time.Hour))
		servertest.Send(t, conn, "PING\r\n")
		time.Sleep(httpserver.IdleTimeout - time.Second)
		servertest.Send(t, conn, "AUTH wrong\r\n")
		start := time.Now()
		if got, err := io.ReadAll(conn); err != nil || !strings.Contains(string(got), "WRONGPASS") || time.Since(start) != httpserver.IdleTimeout {
			t.Errorf("got %q and the error %v after %v, want the end of the connection after %v", got, err, time.Since(start), httpserver.IdleTimeout)
		}
	})
}

func TestPortLimitsWritesToClientThatIsNotAdmitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failed := make(chan struct{})
		flood := func(_ *service.Service, c *service.Conn) {
			b := make([]byte, 64<<10)
			for _, err := c.Read(b); err == nil; _, err = c.Write(b) {
			}
			close(failed)
		}
		srv := servertest.Start(t, servertest.WithAPIKey, func(c *server.Config) {
			c.Ports = []server.Port{{Name: "flood", Listen: "localhost:0", Serve: flood}}
		})
		servertest.Send(t, srv.DialPort("flood"), "x")
		select {
		case <-failed:
		case <-time.After(httpserver.IdleTimeout + time.Second):
			t.Error("the server still waits for the client to read")
		}
	})
}

func TestPortKeepsIdleConnectionThatIsAdmitted(t *testing.T) {
	for name, connect := range map[string]func(t *testing.T) (conn net.Conn, first string){
		"no authentication": func(t *testing.T) (net.Conn, string) {
			return servertest.Start(t, withRedis).DialPort("redis"), "SELECT 0"
		},
		"login": func(t *testing.T) (net.Conn, string) {
			return servertest.Start(t, withRedis, servertest.WithAPIKey).DialPort("redis"), "AUTH " + servertest.CanaryAPIKey
		},
		"certificate": func(t *testing.T) (net.Conn, string) {
			srv, issue := startWithWorker(t, withRedis)
			return tls.Client(srv.DialPort("redis"), &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{*issue(time.Hour)}}), "SELECT 0"
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				conn, first := connect(t)
				_ = conn.SetDeadline(time.Now().Add(time.Hour))
				for _, command := range []string{first, "SET a b"} {
					servertest.Send(t, conn, command+"\r\n")
					if got, err := bufio.NewReader(conn).ReadString('\n'); got != "+OK\r\n" {
						t.Fatalf("got %q and the error %v, want +OK", got, err)
					}
					time.Sleep(httpserver.IdleTimeout + time.Minute)
				}
			})
		})
	}
}
