package server_test

import (
	"crypto/tls"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

func TestMySQLLoginNeedsTLSBeyondLoopback(t *testing.T) {
	const (
		exposed  = "0.0.0.0:3306" // on the bubble's in-memory network
		loopback = "127.0.0.1:3306"
		needsTLS = "requires TLS"
	)
	withTLS := &tls.Config{InsecureSkipVerify: true}

	for name, test := range map[string]struct {
		listen             string
		insecure, lacksTLS bool // of the server
		client             *tls.Config
		password, want     string
	}{
		"plain text":             {listen: exposed, password: servertest.CanaryAPIKey, want: needsTLS},
		"with a wrong password":  {listen: exposed, password: "wrong", want: needsTLS},
		"despite --insecure":     {listen: exposed, insecure: true, password: servertest.CanaryAPIKey, want: needsTLS},
		"TLS":                    {listen: exposed, client: withTLS, password: servertest.CanaryAPIKey, want: succeeded},
		"plain text on loopback": {listen: loopback, password: servertest.CanaryAPIKey, want: succeeded},
		"no certificate":         {listen: exposed, insecure: true, lacksTLS: true, password: servertest.CanaryAPIKey, want: succeeded},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				options := []servertest.Option{servertest.WithAPIKey, withRedisAndMySQL, func(c *server.Config) {
					c.Ports[1].Listen = test.listen
					c.Insecure = test.insecure
				}}
				var srv *servertest.Server
				if test.lacksTLS {
					srv = servertest.Start(t, options...)
				} else {
					srv, _, _ = servertest.StartTLS(t, options...)
				}

				startConnecting(srv, "mysql", test.client, test.password).expectResponse(test.want)
			})
		})
	}
}
