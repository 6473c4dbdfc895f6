package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"time"
)

// accept accepts connections until the listener is closed.
func (p *Peer) accept() {
	for {
		raw, err := p.listener.Accept()
		if err != nil {
			if p.ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
				return
			}
			p.log.Error("failed to accept a connection on the peer port", "error", err)
			if !p.pause(minBackoff) { // for example, out of file descriptors
				return
			}
			continue
		}
		c := p.track(raw, false)
		if c == nil {
			_ = raw.Close()
		} else if !p.spawn(func() { p.handleConn(c) }) {
			c.abort()
		}
	}
}

// pause waits for d. It returns false if the Peer is closed first.
func (p *Peer) pause(d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-p.ctx.Done():
		return false
	}
}

// handleConn runs the acceptor's side of the handshake and dispatches the connection by kind.
func (p *Peer) handleConn(c *conn) {
	h, err := p.serverHandshake(c)
	if err != nil {
		p.dropConn(c, h, err)
		return
	}
	p.stats.accepted.Add(1)
	switch h.kind {
	case Raft:
		p.raft.offer(c)
	case Entries:
		p.entries.offer(c)
	case Call, Join:
		p.serve(c)
	}
}

// serverHandshake runs the acceptor's side of the handshake. The error wraps ErrRefused if either
// side rejected the other's version or identity.
func (p *Peer) serverHandshake(c *conn) (hello, error) {
	ctx, cancel := p.withTimeout(handshakeTimeout)
	defer cancel()
	defer p.limitTo(ctx, c)()
	if err := p.serverTLS(ctx, c); err != nil {
		return hello{}, err
	}
	h, err := readHello(c)
	if err != nil {
		return h, err
	}
	h.highest = min(h.highest, p.config.Version)
	self := p.config.Self()
	if err := p.authorizeHello(c, self, h); err != nil {
		p.rejectHandshake(c, commonVersion(h), err)
		return h, refused("%s", err)
	}
	if _, err := c.Write(appendResponse(nil, verdict{ok: true, version: commonVersion(h), self: self})); err != nil {
		return h, err
	}
	v, err := readConfirm(c)
	if err != nil {
		return h, err
	}
	if !v.ok {
		return h, refused("the remote node rejected the handshake: %s", v.reason)
	}
	if !c.establish(h.self, h.kind) {
		return h, refused("too many connections")
	}
	return h, c.SetDeadline(time.Time{})
}

func (p *Peer) authorizeHello(c *conn, self Identity, h hello) error {
	if commonVersion(h) == 0 {
		return fmt.Errorf("the accepting node supports peer protocol versions %d to %d, but the dialing node supports %d to %d; "+
			"upgrade the older node", lowestVersion, highestVersion, h.lowest, h.highest)
	}
	return p.authorize(c, self, h.self, h.kind)
}

func (p *Peer) serverTLS(ctx context.Context, c *conn) error {
	if p.creds == nil {
		return nil
	}
	t := tls.Server(c.raw, p.creds.acceptorConfig())
	c.Conn = t
	err := t.HandshakeContext(ctx)
	var notTLS tls.RecordHeaderError
	if errors.As(err, &notTLS) && string(notTLS.RecordHeader[:]) == magic[:len(notTLS.RecordHeader)] {
		c.Conn = c.raw
		p.rejectHandshake(c, 0, errors.New("the accepting node requires TLS; start the dialing node with --cluster-cert, --cluster-key and --cluster-ca"))
		return err
	}
	if looksLikeHTTP(notTLS.RecordHeader[:]) {
		return errLooksHTTP
	}
	if err != nil && !isNetworkError(err) {
		linger(c.raw) // let the TLS alert reach the other side
	}
	return err
}

// rejectHandshake tells the dialer why its connection is being closed.
func (p *Peer) rejectHandshake(c *conn, version uint8, why error) {
	_ = c.raw.SetDeadline(time.Now().Add(lingerTimeout))
	if _, err := c.Write(appendResponse(nil, verdict{version: version, reason: why.Error()})); err != nil {
		return
	}
	linger(c.raw)
}

// rejectHTTP tells an HTTP client that it has the wrong port.
func rejectHTTP(raw net.Conn) {
	_ = raw.SetDeadline(time.Now().Add(lingerTimeout))
	const response = "HTTP/1.0 400 Bad Request\r\n\r\nThis is a peer port; use the node's client port (--listen, 7333 by default).\n"
	if _, err := io.WriteString(raw, response); err == nil {
		linger(raw)
	}
}

// linger briefly drains the connection so that the other side can read our last message. Closing a
// socket with unread data sends a TCP reset, which could discard that message.
func linger(raw net.Conn) {
	_ = raw.SetDeadline(time.Now().Add(lingerTimeout))
	if half, ok := raw.(interface{ CloseWrite() error }); ok && half.CloseWrite() != nil {
		return
	}
	_, _ = io.CopyN(io.Discard, raw, 2*maxHandshake)
}

// dropConn closes and counts a connection whose handshake failed. Anyone who can reach the port can
// cause these failures, so their log messages are rate limited.
func (p *Peer) dropConn(c *conn, h hello, err error) {
	defer c.abort()
	if p.ctx.Err() != nil {
		return
	}
	if errors.Is(err, ErrRefused) {
		p.stats.refused.Add(1)
		if suppressed, ok := p.rejectLog.allow(); ok {
			p.log.Warn("rejected a peer connection", "from", c.host, "name", h.self.Name, "kind", h.kind.String(), "reason", err,
				"unlogged", suppressed)
		}
		return
	}
	if errors.Is(err, errLooksTLS) {
		p.rejectHandshake(c, 0, errors.New("the accepting node does not use TLS"))
	}
	if errors.Is(err, errLooksHTTP) {
		rejectHTTP(c.raw)
	}
	p.stats.unauthenticated.Add(1)
	if suppressed, ok := p.unauthLog.allow(); ok {
		p.log.Warn("rejected unauthenticated connection on the peer port", "from", c.host, "reason", err, "unlogged", suppressed)
	}
}
