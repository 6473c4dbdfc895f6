package server_test

import (
	"crypto/tls"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/auth/oidc/issuertest"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// These tables say when the server closes a Redis or MySQL connection, and when it must not.

// inOutage is a node that reports an outage from start on, as a cluster node does after 5 seconds.
// It still commits, so that a lease can outlast the outage.
type inOutage struct {
	server.Backend
	start time.Time
}

func (b inOutage) OutageStart() time.Time {
	if time.Since(b.start) < 5*time.Second {
		return time.Time{}
	}
	return b.start
}

func TestWhichConnectionsAnOutageCloses(t *testing.T) {
	for name, test := range map[string]struct {
		before       []request
		opensLate    bool // during the outage
		waits        bool // throughout the outage
		outage       time.Duration
		redis, mysql string // the response to the next request
	}{
		"election":          {outage: 4 * time.Second, redis: succeeded, mysql: succeeded},
		"short outage":      {outage: 29 * time.Second, redis: closed, mysql: succeeded},
		"long outage":       {outage: 30 * time.Second, redis: closed, mysql: closed},
		"former holder":     {before: []request{tryLock("a"), unlock("a")}, outage: time.Minute, redis: closed, mysql: closed},
		"holder":            {before: []request{tryLock("a")}, outage: time.Minute, redis: closed, mysql: succeeded},
		"waiter":            {waits: true, outage: time.Minute, redis: succeeded, mysql: succeeded},
		"opened afterwards": {opensLate: true, outage: time.Minute, redis: succeeded, mysql: succeeded},
	} {
		for port, want := range perPort(test.redis, test.mysql) {
			t.Run(name+"/"+port, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					srv := servertest.Start(t, withRedisAndMySQL)
					start := time.Now().Add(time.Second)
					srv.UseBackend(inOutage{srv.Backend, start})
					if test.opensLate {
						time.Sleep(2 * time.Second)
					}
					c := connect(srv, port, nil, "")
					for _, r := range test.before {
						c.expect(r, succeeded)
					}
					if test.waits {
						srv.OK("POST", "/v1/locks/lock:b", `{"ttl": 61}`)
						c.send(waitFor("lock:b"))
					}
					time.Sleep(time.Until(start.Add(test.outage)))
					if !test.waits {
						c.send(ping)
					}
					c.expectResponse(want)
					time.Sleep(time.Second) // outlast the lock's reservation for a Redis waiter
				})
			})
		}
	}
}

func TestWhichConnectionsTheEndOfACredentialCloses(t *testing.T) {
	const certificate, oidcToken, rotated, revoked = "certificate", "OIDC token", "rotated", "revoked"
	const idle, waiting, midRequest, loggedInAgain = "idle", "waiting", "in the middle of a request", "logged in again"
	// These clients log in once more at the start, and are idle from then on.
	const repeatsLogin, replacesLogin, replacesAccessToken = "repeats its login", "replaces its login", "replaces an access token"
	table := []struct {
		credential, state string
		redis, mysql      string // what the client notices when its credential ends
	}{
		{certificate, idle, closed, closed},
		{certificate, waiting, closed, closed},
		{certificate, loggedInAgain, silence, silence},
		{oidcToken, idle, closed, notApplicable},
		{oidcToken, waiting, silence, notApplicable},
		{oidcToken, midRequest, silence, notApplicable},
		{oidcToken, loggedInAgain, silence, notApplicable},
		{oidcToken, repeatsLogin, silence, notApplicable},
		{oidcToken, replacesLogin, silence, notApplicable},
		{oidcToken, replacesAccessToken, closed, notApplicable},
		{rotated, idle, silence, silence},
		{rotated, waiting, silence, silence},
		{revoked, idle, silence, silence},
	}
	// A connection may use an OIDC token for an hour at least. Even on a fake clock, an hour takes
	// a while, so all cases share one.
	const lifetime = time.Hour
	issuer := issuertest.New(t)
	synctest.Test(t, func(t *testing.T) {
		srv, issue := startWithWorker(t, withRedisAndMySQL, func(c *server.Config) { c.IssuerCA = issuer.CA })
		srv.PutToken(from(issuer, "ci", "sub", "*", "lock:*"))
		for _, name := range []string{rotated, revoked, "other"} {
			srv.AddToken(name, "lock:*")
		}
		end := time.Now().Add(lifetime)
		secrets := map[string]string{oidcToken: issuer.Sign(t, map[string]any{"sub": "job"}), rotated: rotated, revoked: revoked}
		secondOIDCToken := issuer.Sign(t, map[string]any{"sub": "job", "jti": "second"})
		observe := func(c *portClient, state, want string) {
			switch state {
			case repeatsLogin:
				c.logIn(secrets[oidcToken])
			case replacesLogin:
				c.logIn(secondOIDCToken)
			case replacesAccessToken:
				c.logIn("other")
				c.logIn(secondOIDCToken)
			}
			time.Sleep(time.Until(end) - 5*time.Second)
			switch state {
			case waiting:
				c.send(waitFor("lock:a"))
			case midRequest:
				servertest.Send(t, c, "*2\r\n$4\r\nAUTH\r\n")
			case loggedInAgain:
				c.logIn("other")
			}
			time.Sleep(3500 * time.Millisecond)
			c.expectResponse(silence) // until half a second before the end
			c.expectResponse(want)
			if want == closed || state == waiting {
				return
			}
			time.Sleep(time.Minute) // a client can take its time to log in again
			if state == midRequest {
				servertest.Send(t, c, "$5\r\nother\r\n")
				c.expectResponse(succeeded)
			} else {
				c.logIn("other")
			}
		}
		var clients sync.WaitGroup
		for _, test := range table {
			for port, want := range perPort(test.redis, test.mysql) {
				config := &tls.Config{InsecureSkipVerify: true}
				if test.credential == certificate {
					config.Certificates = []tls.Certificate{*issue(lifetime)}
				}
				c := connect(srv, port, config, secrets[test.credential])
				c.name = port + ", " + test.credential + ", " + test.state
				clients.Go(func() { observe(c, test.state, want) })
			}
		}
		time.Sleep(time.Until(end) - 10*time.Second)
		connect(srv, "redis", &tls.Config{InsecureSkipVerify: true}, "other").expect(tryLock("lock:a"), succeeded)
		time.Sleep(time.Until(end))
		srv.PutToken(servertest.NewToken(rotated, "new", "lock:*"))
		srv.RemoveToken(revoked)
		clients.Wait()
	})
}
