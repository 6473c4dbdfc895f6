//go:build linux

package conformance

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unicode"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/stall"
)

// A clusterStep is one acquire by a client with several addresses.
type clusterStep struct {
	// nodes has one character for each address:
	//
	//	A  belongs to the cluster a, and grants locks
	//	a  belongs to the cluster a, and reports only its ID
	//	?  grants locks, but reports no ID
	//	!  is ? until it has been asked for its ID once, and then A
	//	-  is unavailable
	//	#  is -, but a request for its ID gets the error overloaded
	//	@  is -, but a request for its ID gets the error unauthorized
	//	=  is -, but a request for its ID gets a proxy's page with status 200
	//	/  is -, but a request for its ID gets a proxy's page with status 404
	//	>  is -, but a request for its ID gets a redirect
	//	$  is -, but a request for its ID gets a gateway's error in JSON
	//	~  is b, but slow; the client starts a second acquire meanwhile
	nodes   string
	accepts bool // the client must accept the grant, and otherwise report different clusters
}

// clusterCases check when a client records and forgets a cluster ID. Each case has one client.
var clusterCases = map[string][]clusterStep{
	"restore while a node is down":           {{"A-a", true}, {"bB-", true}, {"Bb-", true}},
	"restore while two of five are down":     {{"Aa-aa", true}, {"bbB--", true}},
	"forgotten node returns restored":        {{"A-a", true}, {"bB-", true}, {"bbB", true}},
	"forgotten node returns with the old ID": {{"A-a", true}, {"bB-", true}, {"bbA", false}},
	"forgotten node grants without its ID":   {{"A-a", true}, {"bB-", true}, {"bb?", false}},
	"old node responds until it is stopped":  {{"A-a", true}, {"bBa", false}, {"bB-", true}},
	"old node grants without its ID":         {{"A-a", true}, {"bBa", false}, {"bb?", false}},

	"server loses its data beside a silent one": {{"Ab", false}, {"C-", false}},
	"server falls silent beside a cluster":      {{"A---", true}, {"-BBB", false}},
	"granting node misses the first request":    {{"!-", true}, {"-B", false}},
	"old quorum is silent once":                 {{"Aaaa-", true}, {"b---B", false}, {"baaaB", false}},

	"other server is overloaded at first": {{"A#", true}, {"-B", false}},
	"other server denies access at first": {{"A@", true}, {"-B", false}},
	"other server shows a page at first":  {{"A=", true}, {"-B", false}},
	"other server has no route at first":  {{"A/", true}, {"-B", false}},
	"errors do not erase a known ID":      {{"Ab", false}, {"A#", false}, {"A@", false}, {"A=", false}, {"A/", false}, {"A>", false}, {"A$", false}},
	"old node rejects a newer credential": {{"A-a", true}, {"bB@", true}},
	"old node has lost its route":         {{"A-a", true}, {"bB/", true}},
	"second grant during the first check": {{"A~", false}},
}

// idFailures names the canned response that a request for the ID gets in some states.
var idFailures = map[rune]string{
	'#': "overloaded",
	'@': "unauthorized",
	'=': "page_200",
	'/': "page_404",
	'>': "page_302",
	'$': "json_403",
}

// slowIDDelay is how long a slow address takes to report its ID.
const slowIDDelay = 150 * time.Millisecond

// clusterCheckTimeout is how long the clients wait for the IDs. Some divide it among the addresses.
const clusterCheckTimeout = time.Second

// runClusterCase starts over after a failure only if a request for an ID can have timed out.
func runClusterCase(t *testing.T, steps []clusterStep, server string, send transport) {
	nodes := make([]atomic.Int32, len(steps[0].nodes))
	var urls []string
	for index := range nodes {
		urls = append(urls, startClusterNode(t, server, &nodes[index]))
	}
	timeout := clusterCheckTimeout / time.Duration(len(urls))

	stall.Repeat(t, timeout, func(time.Duration) error {
		r := &run{t: t, name: harness.NewKey(), send: send}
		connect := request{"op": "connect", "servers": urls, "try_timeout": 3600, "retry_timeout": 3600}
		if got := r.await(r.start(connect)); got["error"] != nil {
			t.Fatalf("connect: %v", got)
		}
		defer r.cleanUp()

		wasSlow := false
		for _, step := range steps {
			for index, state := range step.nodes {
				nodes[index].Store(state)
			}

			started := time.Now()
			err := step.acquire(r)
			wasSlow = wasSlow || time.Since(started) >= timeout
			if err != nil && wasSlow {
				return err
			}
			check(t, err)
		}
		return nil
	})
}

// acquire returns an error if the client's verdict on a grant is not the expected one.
func (step clusterStep) acquire(r *run) error {
	start := func() chan reply { return r.start(request{"op": "acquire", "lock": harness.NewKey(), "ttl": 3600}) }
	first := start()
	if !strings.Contains(step.nodes, "~") {
		return step.check(r.await(first))
	}

	time.Sleep(slowIDDelay / 2)
	second := start()
	return errors.Join(step.check(r.await(first)), step.check(r.await(second)))
}

func (step clusterStep) check(got reply) error {
	switch {
	case step.accepts && got["error"] != nil:
		return fmt.Errorf("%s: got %v, want a lease", step.nodes, got)
	case !step.accepts && !strings.Contains(fmt.Sprint(got["message"]), "different clusters"):
		return fmt.Errorf("%s: got %v, want an error about different clusters", step.nodes, got)
	}
	return nil
}

// startClusterNode returns the URL of an address whose state is a character of a [clusterStep].
func startClusterNode(t *testing.T, server string, state *atomic.Int32) string {
	upstream, err := url.Parse(server)
	check(t, err)
	forward := httputil.NewSingleHostReverseProxy(upstream)

	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		current := state.Load()
		asksForID := r.URL.Path == "/v1/cluster/id"
		grants := unicode.IsUpper(current) || current == '?' || current == '!'
		if asksForID {
			state.CompareAndSwap('!', 'A')
		}
		if asksForID && current == '~' {
			time.Sleep(slowIDDelay)
			current = 'b'
		}

		switch {
		case asksForID && unicode.IsLetter(current):
			_, _ = fmt.Fprintf(w, `{"cluster_id":"%c"}`, unicode.ToLower(current))
		case asksForID && idFailures[current] != "":
			cannedResponses[idFailures[current]].write(w)
		case !asksForID && grants:
			forward.ServeHTTP(w, r)
		default:
			cannedResponses["no_leader"].write(w)
		}
	}))
	t.Cleanup(node.Close)
	return node.URL
}
