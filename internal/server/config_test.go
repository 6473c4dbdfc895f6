package server_test

import (
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/auth"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

func TestStartMatrix(t *testing.T) {
	dir := t.TempDir()
	cert, pk := filepath.Join(dir, "c"), filepath.Join(dir, "k")
	servertest.WriteCertificate(t, cert, pk, "x", time.Unix(1, 0))
	for _, c := range []struct {
		listen         string
		tls, key, open bool
		want           string // part of the error; empty: starts
	}{
		{"", false, false, false, ""},
		{"127.0.0.1:0", false, false, false, ""},
		{"localhost:80", false, false, false, ""},
		{"[::1]:80", false, false, false, ""},
		{":80", false, false, false, "--insecure"},
		{"0.0.0.0:80", false, false, false, "--insecure"},
		{"[::]:80", true, false, false, ""}, // there may be access tokens; see MayOpen
		{"192.0.2.1:80", false, true, false, "--insecure"},
		{"locks.example:80", false, false, false, "--insecure"},
		{"0.0.0.0:80", true, true, false, ""},
		{"0.0.0.0:80", false, false, true, ""},
		{"80", false, false, false, "--listen"},
	} {
		cfg := server.Config{Backend: &servertest.Spy{}, Logger: slog.New(slog.DiscardHandler), Listen: c.listen, Insecure: c.open}
		if c.tls {
			cfg.TLSCert, cfg.TLSKey = cert, pk
		}
		if c.key {
			cfg.APIKey = "k"
		}
		_, err := server.New(cfg)
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// Access tokens satisfy the authentication requirement, just as an API key does.
func TestMayOpen(t *testing.T) {
	dir := t.TempDir()
	cert, pk := filepath.Join(dir, "c"), filepath.Join(dir, "k")
	servertest.WriteCertificate(t, cert, pk, "x", time.Unix(1, 0))
	some := &locktable.AccessTokens{All: []*command.AccessToken{{Name: "ann"}}}
	for _, c := range []struct {
		listen    string
		key, open bool
		known     *locktable.AccessTokens
		may       bool
	}{
		{"0.0.0.0:80", false, false, some, true},
		{"0.0.0.0:80", false, false, &locktable.AccessTokens{}, false},
		{"0.0.0.0:80", false, false, nil, false},
		{"0.0.0.0:80", true, false, &locktable.AccessTokens{}, true},
		{"0.0.0.0:80", false, true, &locktable.AccessTokens{}, true},
		{"127.0.0.1:80", false, false, &locktable.AccessTokens{}, true},
	} {
		config := server.Config{Backend: &servertest.Spy{}, Logger: slog.New(slog.DiscardHandler), Listen: c.listen, Insecure: c.open, TLSCert: cert, TLSKey: pk}
		if c.key {
			config.APIKey = "k"
		}
		s, err := server.New(config)
		if err != nil {
			t.Fatal(err)
		}
		if err := s.MayOpen(c.known); (err == nil) != c.may {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// A node that has an API key can revoke the last access token, which the other nodes rely on.
func TestRevokingLastAccessTokenOpensOnlyNodesThatMayStartOpen(t *testing.T) {
	for _, test := range []struct {
		listen         string
		insecure, open bool
	}{
		{listen: "0.0.0.0:0"},
		{listen: "0.0.0.0:0", insecure: true, open: true},
		{listen: "127.0.0.1:0", open: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			srv, _, _ := servertest.StartTLS(t, func(config *server.Config) {
				config.Listen = test.listen
				config.Insecure = test.insecure
			})
			srv.UseTLS(false)

			synctest.Wait() // for the warning at start-up
			if warned := strings.Contains(srv.Logs.String(), "--insecure"); warned != test.insecure {
				t.Errorf("%+v: the log is %s", test, srv.Logs)
			}

			srv.AddToken("ann", "admin")
			srv.RemoveToken("ann")

			_, secretErr := srv.Server.Service().Identify("wrong")
			_, challengeErr := srv.Server.Service().IdentifyBy(func(*auth.KeyHashes) bool { return false })
			for caller, admitted := range map[string]bool{
				"an anonymous request": srv.Get("/getLock/a").Status != 401,
				"a revoked secret":     srv.Get("/getLock/b", servertest.Bearer("ann")...).Status != 401,
				"a Redis login":        secretErr == nil,
				"a MySQL login":        challengeErr == nil,
			} {
				if admitted != test.open {
					t.Errorf("%+v: %s is admitted: %v", test, caller, admitted)
				}
			}

			srv.AddToken("bob", "admin")
			srv.OK("POST", "/v1/locks/c", "", servertest.Bearer("bob")...)
		})
	}
}

func TestInvalidConfigIsRejected(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	for want, c := range map[string]server.Config{
		"backend":         {Logger: log},
		"logger":          {Backend: &servertest.Spy{}},
		"--tls-key":       {Backend: &servertest.Spy{}, Logger: log, TLSCert: "c"},
		"--tls-cert":      {Backend: &servertest.Spy{}, Logger: log, TLSKey: "k"},
		"no such file":    {Backend: &servertest.Spy{}, Logger: log, TLSCert: "/nowhere/c", TLSKey: "/nowhere/k"},
		"Listen must be ": {},
	} {
		var err error
		if want == "Listen must be " {
			err = (&server.Server{}).Serve()
		} else {
			_, err = server.New(c)
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", want, err)
		}
	}
}

func TestListenOnTakenPort(t *testing.T) {
	srv := servertest.Start(t)
	s, err := server.New(server.Config{Backend: srv.Backend, Logger: slog.New(slog.DiscardHandler), Listen: srv.Addr})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Listen(); err == nil {
		t.Error("two servers on one port")
	}
}
