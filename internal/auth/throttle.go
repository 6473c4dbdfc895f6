package auth

import (
	"sync"

	"golang.org/x/time/rate"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
)

// pace keeps those with one token from asking this node for more than their share. Renewing and releasing are not counted.
type pace struct {
	mu     sync.Mutex // guards what follows
	limits map[string]*rate.Limiter
}

// Throttle counts a request, unless the token of its caller has had as many in this second as it may.
func (au *Authenticator) Throttle(who Caller) error {
	if who.proof == nil {
		return nil
	}
	r := au.roll()
	if r == nil {
		return errNotKnown
	}
	m := r.present(who.proof.member)
	if m == nil || m.access.GetMaxRequests() == 0 || au.pace.allows(m) {
		return nil
	}
	return errTooFast
}

var errTooFast = apierr.New(apierr.CodeTooFast, "Your token asks this node for more in a second than it may; ask again in a moment.")

func (p *pace) allows(m *member) bool {
	most := int(m.access.GetMaxRequests())
	p.mu.Lock()
	l := p.limits[m.access.GetName()]
	if l == nil || l.Burst() != most {
		if p.limits == nil {
			p.limits = make(map[string]*rate.Limiter)
		}
		l = rate.NewLimiter(rate.Limit(most), most)
		p.limits[m.access.GetName()] = l
	}
	p.mu.Unlock()
	return l.Allow()
}
