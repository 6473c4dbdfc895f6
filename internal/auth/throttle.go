package auth

import (
	"fmt"
	"maps"
	"sync"

	"golang.org/x/time/rate"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// throttle enforces the max_requests quota of each access token on this node.
type throttle struct {
	mu       sync.Mutex               // guards limiters
	limiters map[string]*rate.Limiter // by the name of the access token
}

// Throttle counts one request against the caller's max_requests quota, and returns CodeTooFast if
// the quota is used up. Renewals and releases must not be throttled, or a busy client would lose
// its locks.
func (a *Authenticator) Throttle(caller Caller) error {
	if caller.credential == nil {
		return nil
	}
	idx := a.currentIndex()
	if idx == nil {
		return errNotReady
	}
	p := idx.current(caller.credential.principal)
	if p == nil || p.token.GetMaxRequests() == 0 || a.throttle.limiter(p.token).Allow() {
		return nil
	}
	return apierr.New(apierr.CodeTooFast, fmt.Sprintf(
		"Rate limit exceeded: access token %q allows %d requests per second on each node. Retry shortly.",
		p.token.GetName(), p.token.GetMaxRequests()))
}

func (t *throttle) limiter(token *command.AccessToken) *rate.Limiter {
	perSecond := int(token.GetMaxRequests())
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.limiters[token.GetName()]
	if l == nil || l.Burst() != perSecond {
		if t.limiters == nil {
			t.limiters = make(map[string]*rate.Limiter)
		}
		l = rate.NewLimiter(rate.Limit(perSecond), perSecond)
		t.limiters[token.GetName()] = l
	}
	return l
}

// prune drops the limiters of access tokens that no longer exist.
func (t *throttle) prune(idx *principalIndex) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.limiters, func(name string, _ *rate.Limiter) bool { return idx.byName[name] == nil })
}
