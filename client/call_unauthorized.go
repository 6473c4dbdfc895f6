package client

import (
	"cmp"
	"crypto/x509"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"
)

// This file handles a credential that the server has rejected: with status 401, or in the TLS
// handshake.

// reauthenticator decides whether one request is sent again after a 401.
type reauthenticator struct {
	// rejectedKey is the first API key that was rejected. Only its attempts are retried at once, so
	// that a key file that keeps changing cannot cause a loop.
	rejectedKey       string
	triedNewHandshake bool
}

// shouldRetry reports whether err is a 401 that a retry may avoid, because the credential has
// changed since the attempt was sent. After any 401, it refreshes the credentials.
func (r *reauthenticator) shouldRetry(c *Client, attempt *attempt, err error) bool {
	if problem, ok := errors.AsType[*Problem](err); !ok || problem.Status != http.StatusUnauthorized {
		return false
	}

	c.refreshCredentials(attempt)
	if bearer := c.config.bearer(); bearer != "" {
		r.rejectedKey = cmp.Or(r.rejectedKey, attempt.bearer)
		return attempt.bearer == r.rejectedKey && bearer != attempt.bearer
	}

	// Only a handshake shows which certificate a callback or the application's transport has now.
	retry := !r.triedNewHandshake && strings.HasPrefix(attempt.to.base, "https:") && c.config.certificateMayChange()
	r.triedNewHandshake = true
	return retry
}

// refreshCredentials reacts to a 401. It rereads the credentials, and replaces the endpoint's
// connections, which keep the certificate that they were opened with.
func (c *Client) refreshCredentials(rejected *attempt) {
	c.config.checkCredentialFiles()
	c.replaceAllConnections(rejected.to, rejected.sent)
}

// checkCredentialFiles looks for changes now, however recent the last check was.
func (c *config) checkCredentialFiles() {
	if c.rereadAPIKey != nil {
		c.rereadAPIKey()
	}
	if c.certFiles != nil {
		c.certFiles.Check()
	}
}

func (c *config) certificateMayChange() bool {
	return c.certFiles != nil || c.http != nil || (c.tls != nil && c.tls.GetClientCertificate != nil)
}

// isRejectedCertificate reports whether err is a handshake that failed on the client certificate.
func isRejectedCertificate(err error) bool {
	noResponse, ok := errors.AsType[*noResponseError](err)
	return ok && noResponse.rejectedCertificate
}

// certificateDefect returns a clause about what is evidently wrong with the client certificate, or
// "". A TLS alert has no details, and often not even the reason.
func (c *config) certificateDefect() string {
	var leaf *x509.Certificate
	switch {
	case c.certFiles != nil:
		leaf = c.certFiles.Current().Leaf
	case c.tls != nil && len(c.tls.Certificates) == 1:
		leaf = c.tls.Certificates[0].Leaf
	}

	allowsClients := func(usage x509.ExtKeyUsage) bool {
		return usage == x509.ExtKeyUsageClientAuth || usage == x509.ExtKeyUsageAny
	}
	switch now := time.Now(); {
	case leaf == nil:
		return ""
	case now.After(leaf.NotAfter):
		return "; it expired at " + leaf.NotAfter.UTC().Format(time.RFC3339)
	case now.Before(leaf.NotBefore):
		return "; it is not valid before " + leaf.NotBefore.UTC().Format(time.RFC3339)
	case len(leaf.ExtKeyUsage) > 0 && !slices.ContainsFunc(leaf.ExtKeyUsage, allowsClients):
		return "; its extended key usage lacks clientAuth"
	}
	return ""
}
