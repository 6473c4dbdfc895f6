package clienttest

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/client/ddtest"
)

// The short outage ends while the job's first request is still being retried.
func TestRejectionAfterAnOutageAtTheStartIsRetried(t *testing.T) {
	for name, start := range map[string]func(*testing.T, *client.Client, *jobRecorder){
		"Schedule": func(t *testing.T, c *client.Client, jobs *jobRecorder) {
			schedule(t, c, "job", jobs.record(succeed), daily)
		},
		"Lead": func(t *testing.T, c *client.Client, jobs *jobRecorder) {
			lead(t, c, func(ctx context.Context, lease *client.Lease) error {
				_ = jobs.record(succeed)(ctx, nil)
				return untilStopped(ctx, lease)
			})
		},
	} {
		for _, length := range []time.Duration{time.Second, time.Minute} {
			t.Run(name+"/"+length.String(), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					server := serve(t)
					var jobs jobRecorder
					outage := server.Every(ddtest.Any).Refuse(http.StatusServiceUnavailable, "unavailable")
					start(t, dial(t, server, jobs.logger()), &jobs)
					time.Sleep(length)

					rejection := server.Every(ddtest.Any).Refuse(http.StatusForbidden, "forbidden")
					outage.Stop()
					time.Sleep(time.Minute)
					jobs.wantLogged(t, "job cannot start", 1)

					rejection.Stop()
					time.Sleep(2 * longestPause)
					jobs.wantAttempts(t, 1)
				})
			})
		}
	}
}

func TestRejectionAtTheStartEndsAJobAlthoughOneServerIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := serve(t)
		for range 10 { // the client picks its first address at random
			c := must[*client.Client](t)(client.New([]string{"http://down.invalid", server.URL()},
				client.WithHTTPClient(server.HTTPClient()), new(jobRecorder).logger()))

			wantRejection(t, c.Schedule(within(t), "job", succeed, client.Cron("61 * * * *", "")), "61")
			wantErr(t, c.Close(), nil)
		}
	})
}

func TestQueuedStandbyLogsAnOutage(t *testing.T) {
	for name, begin := range map[string]func(*ddtest.Server) (end func()){
		"errors": func(server *ddtest.Server) func() {
			return server.Every(ddtest.Any).Refuse(http.StatusServiceUnavailable, "unavailable").Stop
		},
		"silence": func(server *ddtest.Server) func() {
			server.Hang()
			return server.Resume
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := serve(t)
				server.Take("e")
				var log jobRecorder
				lead(t, dial(t, server, log.logger()), untilStopped, client.TTL(time.Hour))
				time.Sleep(time.Minute)

				end := begin(server)
				time.Sleep(10 * time.Second)
				log.wantLogged(t, "\n", 0) // a failover is no outage
				time.Sleep(time.Minute)
				log.wantLogged(t, "no server is available for jobs", 1)

				end()
				time.Sleep(2 * longestPause)
				log.wantLogged(t, "for jobs again", 1)
			})
		})
	}
}

// "doubledutch elect" and "run --election" print this warning too.
func TestQueuedCandidateWarnsOnceOfEachOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := serve(t)
		server.Take("e")
		var log jobRecorder
		c := dial(t, server, log.logger())
		go func() { _, _ = c.Campaign(t.Context(), "e", "") }()

		for outages := 1; outages <= 2; outages++ {
			time.Sleep(time.Minute)
			fault := server.Every(ddtest.Any).Refuse(http.StatusServiceUnavailable, "unavailable")
			time.Sleep(time.Minute)
			fault.Stop()
			log.wantLogged(t, "no server is available for the candidate", outages)
		}
	})
}
