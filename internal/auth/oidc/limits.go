package oidc

import "time"

const (
	minRSA      = 2048    // bits of an RSA key (RFC 7518, section 3.3)
	maxToken    = 8 << 10 // bytes
	maxResponse = 1 << 20 // bytes in an issuer's response
	maxTried    = 100     // keys tried for one signature
	maxQuoted   = 200     // bytes of a claim quoted in an error

	// fetchTimeout limits a fetch of an issuer's keys. That takes up to two DNS lookups, each of which
	// takes 5 s while the first name server is silent.
	fetchTimeout = 20 * time.Second
	// unknownKeyWait is how long an OIDC token with an unknown key waits for a fetch.
	unknownKeyWait = 5 * time.Second
	// staleKeysWait is how long to wait for a refresh before falling back to stale keys.
	staleKeysWait = time.Second
	// minFetchInterval is the minimum interval between fetches, whether they succeed or fail.
	minFetchInterval = 5 * time.Second
	// refreshAfter is the age at which keys are refreshed.
	refreshAfter = 10 * time.Minute
	// leeway is the clock skew that is tolerated for a token's "nbf" claim.
	leeway = time.Minute
)
