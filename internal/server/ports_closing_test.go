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

// A clientState is what a client does around the end of its credential. Any step may be nil.
type clientState struct {
	name      string
	atStart   func(*portClient)
	beforeEnd func(*portClient)
	// afterwards shows that a connection that has stayed open still works.
	afterwards func(*portClient)
}

// The last steps of each client, counted back from the end of its credential.
const (
	lockTakenBeforeEnd = 10 * time.Second // by another client, so that there is a lock to wait for
	lastStepBeforeEnd  = 5 * time.Second
	// The client expects silence for one responseTimeout, and its next read then spans the end.
	firstReadBeforeEnd = responseTimeout + responseTimeout/2
)

// observe takes the client through its steps, and checks what it notices at end.
func (state clientState) observe(c *portClient, end time.Time, want string) {
	take := func(step func(*portClient)) {
		if step != nil {
			step(c)
		}
	}

	take(state.atStart)
	time.Sleep(time.Until(end) - lastStepBeforeEnd)
	take(state.beforeEnd)
	time.Sleep(time.Until(end) - firstReadBeforeEnd)
	c.expectResponse(silence)
	c.expectResponse(want)

	if want != closed && state.afterwards != nil {
		time.Sleep(time.Minute) // a client can take its time to log in again
		state.afterwards(c)
	}
}

func TestWhichConnectionsTheEndOfACredentialCloses(t *testing.T) {
	const certificate, oidcToken, rotated, revoked = "certificate", "OIDC token", "rotated", "revoked"
	// A connection may use an OIDC token for an hour at least. Even on a fake clock, an hour takes
	// a while, so all cases share one bubble.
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

		logIn := func(secrets ...string) func(*portClient) {
			return func(c *portClient) {
				for _, secret := range secrets {
					c.logIn(secret)
				}
			}
		}
		logInAsOther := logIn("other")
		idle := clientState{name: "idle", afterwards: logInAsOther}
		waiting := clientState{name: "waiting", beforeEnd: func(c *portClient) { c.send(waitFor("lock:a")) }}
		midRequest := clientState{
			name:      "in the middle of a request",
			beforeEnd: func(c *portClient) { servertest.Send(t, c, "*2\r\n$4\r\nAUTH\r\n") },
			afterwards: func(c *portClient) {
				servertest.Send(t, c, "$5\r\nother\r\n")
				c.expectResponse(succeeded)
			},
		}
		loggedInAgain := clientState{name: "logged in again", beforeEnd: logInAsOther, afterwards: logInAsOther}
		repeatsLogin := clientState{name: "repeats its login", atStart: logIn(secrets[oidcToken]), afterwards: logInAsOther}
		replacesLogin := clientState{name: "replaces its login", atStart: logIn(secondOIDCToken), afterwards: logInAsOther}
		replacesAccessToken := clientState{name: "replaces an access token", atStart: logIn("other", secondOIDCToken)}
		returnsToCertificate := clientState{name: "resets its login", atStart: func(c *portClient) {
			c.logIn(secondOIDCToken)
			c.expect(request{redis: "RESET"}, succeeded)
		}}

		var clients sync.WaitGroup
		for _, row := range []struct {
			credential   string
			state        clientState
			redis, mysql string // what the client notices when its credential ends
		}{
			{certificate, idle, closed, closed},
			{certificate, waiting, closed, closed},
			{certificate, loggedInAgain, silence, silence},
			{certificate, returnsToCertificate, closed, notApplicable},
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
		} {
			for port, want := range perPort(row.redis, row.mysql) {
				config := &tls.Config{InsecureSkipVerify: true}
				if row.credential == certificate {
					config.Certificates = []tls.Certificate{*issue(lifetime)}
				}
				c := connect(srv, port, config, secrets[row.credential])
				c.name = port + ", " + row.credential + ", " + row.state.name
				clients.Go(func() { row.state.observe(c, end, want) })
			}
		}

		time.Sleep(time.Until(end) - lockTakenBeforeEnd)
		connect(srv, "redis", &tls.Config{InsecureSkipVerify: true}, "other").expect(tryLock("lock:a"), succeeded)

		// Certificates and OIDC tokens expire now. The access tokens end at the same time.
		time.Sleep(time.Until(end))
		srv.PutToken(servertest.NewToken(rotated, "new", "lock:*"))
		srv.RemoveToken(revoked)
		clients.Wait()
	})
}
