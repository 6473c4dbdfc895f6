package server_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// A locker uses the lock web/db through one protocol. Its leases have a TTL of 30 seconds. An
// operation is nil if the protocol does not have it.
type locker struct {
	tryLock, unlock func()
	waitBriefly     func() // for half a second
}

const (
	countedLock = "web/db"
	countedPath = "/v1/locks/web%2Fdb"
)

var lockers = map[string]func(*servertest.Server) locker{
	"http": func(srv *servertest.Server) locker {
		key := servertest.Key(1)
		return locker{
			tryLock:     func() { srv.Do("POST", countedPath, fmt.Sprintf(`{"key":%q,"ttl":30}`, key)) },
			waitBriefly: func() { srv.Do("POST", countedPath, fmt.Sprintf(`{"key":%q,"ttl":30,"wait":0.5}`, key)) },
			unlock:      func() { srv.Do("DELETE", countedPath, "", "Lock-Key", key) },
		}
	},
	"terraform": func(srv *servertest.Server) locker {
		const run = `{"ID":"run-1"}`
		path := "/terraform/" + url.PathEscape(countedLock)
		return locker{
			tryLock:     func() { srv.Do("POST", path+"?ttl=30", run) },
			waitBriefly: func() { srv.Do("POST", path+"?ttl=30&wait=0.5", run) },
			unlock:      func() { srv.Do("DELETE", path, run) },
		}
	},
	"redis": func(srv *servertest.Server) locker {
		client := connect(srv, "redis", nil, "")
		return locker{
			tryLock: client.sender(redisAcquire),
			unlock:  client.sender(redisRelease),
		}
	},
	"mysql": func(srv *servertest.Server) locker {
		client := connect(srv, "mysql", nil, "")
		return locker{
			tryLock:     client.sender(tryLock("WEB/db")), // the server folds the case
			waitBriefly: client.sender(request{mysql: "SELECT GET_LOCK('web/db', 0.5)"}),
			unlock:      client.sender(unlock(countedLock)),
		}
	},
}

var (
	redisAcquire = redisCommand("SET", countedLock, "mine", "NX", "EX", "30")
	redisRelease = redisCommand("EVAL",
		"if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end",
		"1", countedLock, "mine")
)

// redisCommand encodes a command as a library does. An inline command would miss the fast path.
func redisCommand(args ...string) request {
	lines := []string{fmt.Sprint("*", len(args))}
	for _, arg := range args {
		lines = append(lines, fmt.Sprint("$", len(arg)), arg)
	}
	return request{redis: strings.Join(lines, "\r\n")}
}

// sender returns a function that sends r, and accepts success or a refusal.
func (c *portClient) sender(r request) func() {
	return func() {
		c.send(r)
		if got := c.response(); got != succeeded && got != refused {
			c.t.Errorf("%s: %v: got %s", c.name, r, got)
		}
	}
}

// holdForRival lets another client hold the lock, and returns the function that releases it.
func holdForRival(srv *servertest.Server) (release func()) {
	key := fmt.Sprint(srv.OK("POST", countedPath, `{"ttl":3600}`)["key"])
	return func() { srv.OK("DELETE", countedPath, "", "Lock-Key", key) }
}

func TestPrefixMetricsCountEveryProtocolAlike(t *testing.T) {
	for _, test := range []struct {
		name   string
		except string // a protocol that does not have this case
		act    func(srv *servertest.Server, client locker)
		want   eventCounts // including the rival's events
	}{
		{
			name: "lock and unlock",
			act: func(_ *servertest.Server, client locker) {
				client.tryLock()
				client.unlock()
			},
			want: eventCounts{"granted": 1, "released": 1},
		},
		{
			name: "three attempts at a busy lock",
			act: func(srv *servertest.Server, client locker) {
				holdForRival(srv)
				for range 3 {
					client.tryLock()
				}
			},
			want: eventCounts{"granted": 1, "refused": 3},
		},
		{
			name: "release of a rival's lock",
			act: func(srv *servertest.Server, client locker) {
				holdForRival(srv)
				client.unlock()
			},
			want: eventCounts{"granted": 1},
		},
		{
			name:   "wait that times out",
			except: "redis", // its clients poll
			act: func(srv *servertest.Server, client locker) {
				holdForRival(srv)
				client.waitBriefly()
			},
			want: eventCounts{"granted": 1, "queued": 1, "timed_out": 1},
		},
		{
			name:   "wait that is granted",
			except: "redis",
			act: func(srv *servertest.Server, client locker) {
				time.AfterFunc(100*time.Millisecond, holdForRival(srv))
				client.waitBriefly()
			},
			want: eventCounts{"granted": 2, "queued": 1, "released": 1},
		},
		{
			name:   "lease that expires",
			except: "mysql", // its leases last as long as the connection
			act: func(_ *servertest.Server, client locker) {
				client.tryLock()
				time.Sleep(31 * time.Second)
			},
			want: eventCounts{"granted": 1, "expired": 1},
		},
		{
			name: "lease that an operator breaks",
			act: func(srv *servertest.Server, client locker) {
				client.tryLock()
				srv.OK("DELETE", countedPath+"/holders?reason=test&now=true", "")
			},
			want: eventCounts{"granted": 1, "revoked": 1},
		},
	} {
		for protocol, newLocker := range lockers {
			if protocol == test.except {
				continue
			}

			t.Run(test.name+"/"+protocol, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					srv := servertest.Start(t, withRedisAndMySQL, withPrefixes("web/"))
					test.act(srv, newLocker(srv))
					requireEvents(srv, "web/", test.want)
				})
			})
		}
	}
}

func TestPrefixMetricsCountAClosedMySQLConnectionAsARelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, withRedisAndMySQL, withPrefixes("web/"))
		client := connect(srv, "mysql", nil, "")

		client.expect(tryLock(countedLock), succeeded)
		_ = client.Close()

		requireEvents(srv, "web/", eventCounts{"granted": 1, "released": 1})
	})
}

func TestPrefixMetricsCountTheLeaseThatARedisPlaceholderGets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, withRedisAndMySQL, withPrefixes("web/"))
		client := connect(srv, "redis", nil, "")

		time.AfterFunc(10*time.Millisecond, holdForRival(srv))
		client.expect(redisAcquire, succeeded)
		client.expect(redisRelease, succeeded)

		requireEvents(srv, "web/", eventCounts{"granted": 2, "refused": 1, "released": 2})
	})
}

func TestPrefixMetricsLeaveOutRedisReservations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, withRedisAndMySQL, withPrefixes("web/"))
		client := connect(srv, "redis", nil, "")
		release := holdForRival(srv)

		// A command that has another behind it cannot wait, so a reservation waits in its place.
		for range 2 {
			client.expect(request{redis: redisAcquire.redis + "\r\nPING"}, refused)
			client.expectResponse(succeeded)
			time.Sleep(10 * time.Millisecond)
		}
		srv.AwaitWaiters(countedLock, 1)
		release()
		time.Sleep(time.Minute) // the reservation is granted, and revoked unclaimed

		requireEvents(srv, "web/", eventCounts{"granted": 1, "refused": 2, "released": 1})
	})
}
