package server_test

import (
	"fmt"
	"maps"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

func campaign(srv *servertest.Server, name, body string) {
	srv.T.Helper()
	srv.Do("POST", "/v1/locks/"+url.PathEscape(name), body, "Lock-Election", "true")
}

// requireLeaders checks all series of doubledutch_prefix_leaders.
func requireLeaders(srv *servertest.Server, want map[string]float64) {
	srv.T.Helper()
	got := map[string]float64{}
	for series, value := range scrapePrefixes(srv) {
		if label, isGauge := strings.CutPrefix(series, `leaders{prefix="`); isGauge {
			got[strings.TrimSuffix(label, `"}`)] = value
		}
	}
	if !maps.Equal(got, want) {
		srv.T.Errorf("got the leaders %v, want %v", got, want)
	}
}

func TestLeadersCountUnderTheirLongestPrefix(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, withPrefixes("shop/", "shop/outbox", "web/", "work/"))
		srv.OK("POST", "/v1/locks/web%2Forder", `{}`)
		for _, name := range []string{"other", "shop/a", "shop/outbox", "shop/z", "work/a"} {
			campaign(srv, name, `{}`)
		}

		requireLeaders(srv, map[string]float64{"shop/": 2, "shop/outbox": 1, "web/": 0, "work/": 1})
	})
}

func TestElectionWithoutAHolderHasNoLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, withPrefixes("shop/"))
		campaign(srv, "shop/outbox", `{"ttl":1,"lock_delay":30}`)
		campaign(srv, "shop/outbox", `{"wait":60,"poll":0.1,"key":"`+servertest.Key(1)+`"}`)
		requireLeaders(srv, map[string]float64{"shop/": 1})

		time.Sleep(2 * time.Second)
		srv.AwaitWaiters("shop/outbox", 1)
		requireLeaders(srv, map[string]float64{"shop/": 0})
	})
}

func TestUnreadyNodeReportsNoLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, withPrefixes("shop/"))
		campaign(srv, "shop/outbox", `{}`)

		srv.Backend.SetNotReady("no leader")
		requireLeaders(srv, nil)
	})
}

func TestLeadersAreCountedAcrossPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, withPrefixes("shard/"))
		for i := range 1001 {
			acquire := &command.Acquire{Name: fmt.Sprint("shard/", i), Key: servertest.Key(i), Ttl: int64(time.Hour), Candidate: true}
			if _, err := srv.Backend.Propose(t.Context(), command.FromAcquire(acquire)); err != nil {
				t.Fatal(err)
			}
		}

		requireLeaders(srv, map[string]float64{"shard/": 1001})
	})
}
