package auth

import (
	"sync"

	"golang.org/x/time/rate"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
)

// throttle keeps those with one token from asking this node for more than their share. Renewing and releasing are not counted.
type throttle struct {
	mu     sync.Mutex // guards what follows
	limits map[string]*rate.Limiter
}

// Throttle counts a request, unless the token of its caller has had as many in this second as it may.
func (a *Authenticator) Throttle(caller Caller) error {
	if caller.credential == nil {
		return nil
	}
	idx := a.currentIndex()
	if idx == nil {
		return errNotReady
	}
	p := idx.current(caller.credential.principal)
	if p == nil || p.token.GetMaxRequests() == 0 || a.throttle.allows(p) {
		return nil
	}
	return errTooFast
}

var errTooFast = apierr.New(apierr.CodeTooFast, "Your token asks this node for more in a second than it may; ask again in a moment.")

func (t *throttle) allows(p *principal) bool {
	most := int(p.token.GetMaxRequests())
	t.mu.Lock()
	l := t.limits[p.token.GetName()]
	if l == nil || l.Burst() != most {
		if t.limits == nil {
			t.limits = make(map[string]*rate.Limiter)
		}
		l = rate.NewLimiter(rate.Limit(most), most)
		t.limits[p.token.GetName()] = l
	}
	t.mu.Unlock()
	return l.Allow()
}
