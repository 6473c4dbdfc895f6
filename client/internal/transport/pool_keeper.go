package transport

import (
	"context"
	"net/http"
)

// An overloaded server gives priority to renewals, but only on an open HTTP/1.1 connection: new
// connections and HTTP/2 wait with all other input. The client's keeper therefore has a pool of its
// own, beside the application's:
//
//   - No other request can occupy its connections, or close them by timing out.
//   - If none of them is idle, it takes over one of the application's before it opens a new one.
//   - It has no size limit, because the keeper limits its open requests. Over TLS, it leaves a request
//     to net/http only if the server does not speak HTTP/1.1.

// newKeeperPool returns the keeper's pool beside the application's, or nil if that is nil.
func newKeeperPool(application *pool, source TLSSource) *pool {
	if application == nil {
		return nil
	}

	p := newPool(application.base, source, http.ProxyFromEnvironment)
	if p != nil {
		p.application = application
	}
	return p
}

// connectForKeeper returns a further connection for the keeper's pool.
func (p *pool) connectForKeeper(ctx context.Context) (*Conn, error) {
	if conn := p.application.getIdle(); conn != nil {
		conn.pool = p
		if p.tls != nil {
			p.application.tls.numOpen.Add(-1)
			p.tls.numOpen.Add(1)
		}
		return conn, nil
	}

	if p.tls == nil {
		return p.connectDetached(ctx, p.connect)
	}
	p.tls.numOpen.Add(1)
	return p.connectDetached(ctx, p.handshake)
}
