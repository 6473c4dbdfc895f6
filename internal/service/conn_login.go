package service

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/auth"
)

// This file records who the client of a Conn is, and closes the connection when the client's
// credential expires.
//
// Each request is authorized anyway, so closing protects the client, not the server. A library that
// finds its connection closed reconnects with a new credential before it sends its next request. If
// that request were the first to meet the expiry, a library that does not resend it would lose a
// renewal, and with it the lock.
//
//	The client has logged in with   When that expires, the connection
//	a client certificate            is evicted
//	an OIDC token                   is evicted if it is idle, and otherwise stays open
//	one OIDC token after another    stays open
//	an API key or another secret    stays open
//
// For a connection, an OIDC token lasts until [auth.Caller.Expiry], which is at least an hour after
// the token's first use on this node, even if the token itself expires sooner.
//
// A client that has replaced one OIDC token by another evidently logs in again by itself. Closing
// its connection would do harm, because its library may know only the first OIDC token, and could
// not reconnect with that.
//
// A secret gets no timer, not even for a rotation or revocation. The client learns its new secret
// only afterwards, and may then log in again on the same connection.
//
// Whatever the credential, a [Session] that holds locks closes the connection at the first renewal
// that finds it rejected.

// SetCaller records the client's identity after it has logged in. If its credential is a
// certificate or an OIDC token, the connection may be closed when that expires.
func (c *Conn) SetCaller(caller auth.Caller) {
	previous := c.caller.Swap(&caller)
	if c.LoggedIn != nil {
		c.LoggedIn()
	}

	refreshesOwnLogin := previous != nil && previous.HasOIDCToken() && caller.HasOIDCToken()
	if refreshesOwnLogin {
		c.replaceExpiryTimer(nil)
	} else {
		c.replaceExpiryTimer(c.newExpiryTimer(caller))
	}

	// The login may have admitted the client, which ends its idle timeout. But SetCaller is also
	// called during the TLS handshake, before the client has proved that the certificate is its
	// own, so the deadlines stay until the client has sent data.
	if c.hasSentData.Load() && !c.deadlinesCleared.Load() {
		c.extendDeadlines()
	}
}

// newExpiryTimer starts a timer for the expiry of the credential of caller. It returns nil if that
// has no expiry in the future.
func (c *Conn) newExpiryTimer(caller auth.Caller) *time.Timer {
	expiry := caller.Expiry()
	if !time.Now().Before(expiry) {
		return nil
	}
	return time.AfterFunc(time.Until(expiry), func() { c.handleExpiry(caller) })
}

// handleExpiry is called once, when the credential of caller expires.
func (c *Conn) handleExpiry(caller auth.Caller) {
	if c.Caller() != caller {
		return // the client has just logged in again
	}
	if caller.HasOIDCToken() && !c.idle.Load() {
		return // the request in progress gets its response
	}
	c.Evict()
}

// replaceExpiryTimer stores timer, which may be nil, and stops the previous one.
func (c *Conn) replaceExpiryTimer(timer *time.Timer) {
	if previous := c.expiryTimer.Swap(timer); previous != nil {
		previous.Stop()
	}
}

// SetIdle records whether the frontend has sent all responses and waits for a new request. Only a
// frontend that accepts OIDC tokens needs to call it.
func (c *Conn) SetIdle(idle bool) { c.idle.Store(idle) }

// Caller implements Client.
func (c *Conn) Caller() auth.Caller {
	if caller := c.caller.Load(); caller != nil {
		return *caller
	}
	return auth.Caller{}
}
