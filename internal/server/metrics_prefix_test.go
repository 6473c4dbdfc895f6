package server_test

import (
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

func withPrefixes(prefixes ...string) servertest.Option {
	return func(cfg *server.Config) { cfg.MetricsPrefixes = prefixes }
}

var prefixSample = regexp.MustCompile(`(?m)^doubledutch_prefix_(.+) (\S+)$`)

// scrapePrefixes returns the value of each series, by what follows "doubledutch_prefix_".
func scrapePrefixes(srv *servertest.Server) map[string]float64 {
	srv.T.Helper()
	synctest.Wait()

	values := map[string]float64{}
	for _, match := range prefixSample.FindAllStringSubmatch(srv.Get("/metrics").Body, -1) {
		value, err := strconv.ParseFloat(match[2], 64)
		if err != nil {
			srv.T.Fatal(err)
		}
		values[match[1]] = value
	}
	return values
}

// eventCounts has the counts that are not 0, by event.
type eventCounts map[string]float64

// requireEvents checks the events of a prefix, and that its histograms agree with them.
func requireEvents(srv *servertest.Server, prefix string, want eventCounts) {
	srv.T.Helper()
	values := scrapePrefixes(srv)

	got := eventCounts{}
	for event := range strings.FieldsSeq("granted queued timed_out cancelled released expired revoked handed_over refused") {
		if count := values[fmt.Sprintf("events_total{event=%q,prefix=%q}", event, prefix)]; count != 0 {
			got[event] = count
		}
	}
	if !maps.Equal(got, want) {
		srv.T.Errorf("%s has the events %v, want %v", prefix, got, want)
	}

	if waits := values[fmt.Sprintf("wait_seconds_count{prefix=%q}", prefix)]; waits != want["granted"] {
		srv.T.Errorf("%s has %v wait times, want one for each grant", prefix, waits)
	}
	ended := want["released"] + want["expired"] + want["revoked"] + want["handed_over"]
	if holds := values[fmt.Sprintf("hold_seconds_count{prefix=%q}", prefix)]; holds != ended {
		srv.T.Errorf("%s has %v hold times, want %v", prefix, holds, ended)
	}
}

func TestEachDistinctPrefixHasAllItsSeriesFromTheStart(t *testing.T) {
	for want, prefixes := range map[int][]string{0: nil, 51: {"web/", "web/"}, 102: {"web/", `"zoë"\`}} {
		synctest.Test(t, func(t *testing.T) {
			srv := servertest.Start(t, withPrefixes(prefixes...))

			if got := len(scrapePrefixes(srv)); got != want {
				t.Errorf("%q: got %d series, want %d", prefixes, got, want)
			}
		})
	}
}

func TestLockCountsUnderItsLongestPrefix(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, withPrefixes("web/leader/eu", "web/", "billing:", "web/leader"))

		for prefix, names := range map[string][]string{
			"billing:":      {"billing:7"},
			"web/":          {"web/a", "web/leade", "web/z"},
			"web/leader":    {"web/leader", "web/leader/us", "web/leaders"},
			"web/leader/eu": {"web/leader/eu-1"},
		} {
			for _, name := range names {
				srv.OK("POST", "/v1/locks/"+url.PathEscape(name), `{}`)
			}
			requireEvents(srv, prefix, eventCounts{"granted": float64(len(names))})
		}
	})
}

func TestPrefixMetricsIgnoreOtherLocksAndTasks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, withPrefixes("web/"))

		for _, path := range []string{"locks/WEB%2Fa", "locks/web", "locks/x%2Fweb%2Fa", "tasks/web%2Fa"} {
			srv.OK("POST", "/v1/"+path, `{"ttl":1}`)
			srv.Do("POST", "/v1/"+path, `{}`)
			srv.Do("POST", "/v1/"+path, `{"wait":0.1}`)
		}
		time.Sleep(2 * time.Second)

		requireEvents(srv, "web/", nil)
	})
}

func TestMultiLockCountsForEachLockAndIsRefusedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, withPrefixes("billing:", "web/"))

		srv.OK("POST", "/v1/locks", `{"names":["billing:1","web/a","web/b"]}`)
		srv.Do("POST", "/v1/locks", `{"names":["billing:free","web/a","web/b"]}`)

		requireEvents(srv, "billing:", eventCounts{"granted": 1})
		requireEvents(srv, "web/", eventCounts{"granted": 2, "refused": 1})
	})
}

func TestPrefixMetricsCountCancellationsAndHandovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, withPrefixes("web/"))
		holder := srv.OK("POST", countedPath, `{}`)["key"]
		for i, owner := range []string{"ann", "bob"} {
			srv.Do("POST", countedPath, fmt.Sprintf(`{"key":%q,"owner":%q,"wait":60,"poll":0.1}`, servertest.Key(i), owner))
		}

		srv.Do("DELETE", countedPath, "", "Lock-Key", servertest.Key(0))
		srv.OK("POST", countedPath+"/handover", fmt.Sprintf(`{"key":%q,"to":"bob"}`, holder))

		requireEvents(srv, "web/", eventCounts{"granted": 2, "queued": 2, "cancelled": 1, "handed_over": 1})
	})
}

func TestLastPollOfAWaitIsNoRefusalUnderItsPrefix(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, withPrefixes("web/"))
		holdForRival(srv)

		srv.Do("POST", countedPath, fmt.Sprintf(`{"key":%q,"wait":60,"poll":0.1}`, servertest.Key(1)))
		srv.Do("POST", countedPath, fmt.Sprintf(`{"key":%q,"wait":0}`, servertest.Key(1)))

		requireEvents(srv, "web/", eventCounts{"granted": 1, "queued": 1, "timed_out": 1})
	})
}

func TestPrefixHistogramsRecordDurations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, withPrefixes("web/"))

		time.AfterFunc(5*time.Second, holdForRival(srv))
		key := fmt.Sprint(srv.OK("POST", countedPath, `{"wait":10,"ttl":86400}`)["key"])
		srv.Advance(7 * time.Hour)
		srv.OK("DELETE", countedPath, "", "Lock-Key", key)

		values := scrapePrefixes(srv)
		for series, want := range map[string]float64{
			`wait_seconds_bucket{prefix="web/",le="0.0001"}`: 1, // the immediate grant
			`wait_seconds_bucket{prefix="web/",le="1"}`:      1,
			`wait_seconds_bucket{prefix="web/",le="5"}`:      2,
			`wait_seconds_sum{prefix="web/"}`:                5,
			`hold_seconds_bucket{prefix="web/",le="21600"}`:  1,
			`hold_seconds_bucket{prefix="web/",le="604800"}`: 2,
			`hold_seconds_sum{prefix="web/"}`:                5 + 7*3600,
		} {
			if got := values[series]; got != want {
				t.Errorf("%s is %v, want %v", series, got, want)
			}
		}
	})
}

// followingBackend applies every entry, but says that it is not the leader.
type followingBackend struct{ server.Backend }

func (followingBackend) Leads() bool { return false }

func TestOnlyTheLeaderCountsByPrefix(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, withPrefixes("web/"))
		release := holdForRival(srv)
		synctest.Wait()

		srv.UseBackend(followingBackend{srv.Backend})
		srv.Do("POST", countedPath, `{}`)
		release()

		requireEvents(srv, "web/", eventCounts{"granted": 1})
	})
}
