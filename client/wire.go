package client

import (
	"encoding/json"
	"net/url"
	"time"
)

// seconds is a duration as the HTTP API encodes it.
type seconds float64

// maxSeconds exceeds every duration that the server sends, and fits in a time.Duration.
const maxSeconds = 100 * 365 * 24 * 3600

func (s seconds) duration() time.Duration {
	if !(s > 0) { // also true for NaN
		return 0
	}
	return time.Duration(min(s, maxSeconds) * seconds(time.Second))
}

func inSeconds(d time.Duration) seconds { return seconds(d.Seconds()) }

// Holder is the public description of a lock's holder.
type Holder struct {
	Owner, Metadata string
	Identity        string // the authenticated identity; empty without access tokens
	Mode            string // "exclusive" or "shared"
	Token           uint64
	Since           time.Time     // by the cluster's wall clock; for display only
	HeldFor         time.Duration // at the time of the response; 0 in a Problem
	TTL             time.Duration // 0 in a Problem
	ExpiresIn       time.Duration // at the time of the response
	Set             int           // number of locks in the lease; 0 for a single lock
	Stopping        *Stop         // nil unless an operator has force-released the lease
}

// Stop describes the force-release of a lease or task claim that is stopping. To its holder, such a
// lease has ended. It keeps its locks until the holder releases it or it expires.
type Stop struct {
	By     string // the operator, if known
	Reason string
}

// UnmarshalJSON decodes a holder from the HTTP API.
func (h *Holder) UnmarshalJSON(data []byte) error {
	type plain Holder
	*h = Holder{}
	wire := struct {
		*plain
		HeldFor   seconds `json:"held_for"`
		TTL       seconds
		ExpiresIn seconds `json:"expires_in"`
	}{plain: (*plain)(h)}

	err := json.Unmarshal(data, &wire)
	h.HeldFor = wire.HeldFor.duration()
	h.TTL = wire.TTL.duration()
	h.ExpiresIn = wire.ExpiresIn.duration()
	return err
}

// Blocker is a lease, a waiter or a lock delay that blocks a request from another lock: a subtree
// lock above the requested name, or a lock below a requested subtree. All its fields are empty if
// the client has no permission to read that lock.
type Blocker struct {
	Name     string // the other lock
	Owner    string
	Identity string // the authenticated identity; empty without access tokens
	Token    uint64 // the fencing token of a lease; 0 for a waiter or a lock delay
	Queued   bool   // Owner does not hold the lock, but has queued for it earlier
}

// WaitStep is one edge of a wait-for chain: Owner waits for the lock WaitsFor, which HeldBy holds.
type WaitStep struct {
	Owner    string `json:"owner"`
	WaitsFor string `json:"waits_for"`
	HeldBy   string `json:"held_by"`
	Token    uint64 `json:"token"`
	// Queued means that HeldBy does not hold the lock, but is ahead of Owner in its queue.
	Queued bool `json:"queued"`
	// Via is the lock that HeldBy holds or waits for, if that is a subtree lock above WaitsFor or a
	// lock below it.
	Via string `json:"via,omitempty"`
}

// grantResponse is the response to an acquire, a renewal or the opening of a session.
type grantResponse struct {
	Key       string   `json:"key"`
	Token     uint64   `json:"token"`
	TTL       seconds  `json:"ttl"`
	ExpiresIn seconds  `json:"expires_in"`
	Waited    seconds  `json:"waited"`
	Asked     *askJSON `json:"asked"`

	grantedLock               // of a single lock
	Names       []grantedLock `json:"names"` // of a multi-lock or pool request

	// For a request that is still waiting.
	Waiting      bool     `json:"waiting"`
	Position     int      `json:"position"`
	QueueLength  int      `json:"queue_length"`
	ExpectedWait seconds  `json:"expected_wait"`
	BlockedBy    *Blocker `json:"blocked_by"`
}

// decode parses a response into g, discarding what an earlier attempt left there.
func (g *grantResponse) decode(body []byte) error {
	*g = grantResponse{}
	return json.Unmarshal(body, g)
}

// grantedLock is one lock of a grant. In a multi-lock grant, the server may omit Slots and Per of a
// limit that an operator has set.
type grantedLock struct {
	Name    string  `json:"name"`
	Slots   int     `json:"slots"`
	Take    int     `json:"take"`
	Per     seconds `json:"per"`
	Permits []int   `json:"permits"`
}

// isSemaphore reports whether the lock is known to be a semaphore and not a rate limit.
func (g *grantedLock) isSemaphore() bool { return g.Per == 0 && (g.Slots > 0 || len(g.Permits) > 0) }

type askJSON struct {
	Owner  string    `json:"owner"`
	Reason string    `json:"reason"`
	Since  time.Time `json:"since"`
	Within seconds   `json:"within"`
	DueIn  seconds   `json:"due_in"`
}

func (a *askJSON) ask() Ask {
	return Ask{
		Owner:  a.Owner,
		Reason: a.Reason,
		Since:  a.Since,
		Within: a.Within.duration(),
		DueIn:  a.DueIn.duration(),
	}
}

func lockPath(name string) string { return "/v1/locks/" + url.PathEscape(name) }
