package oidc

import "time"

const (
	minRSA    = 2048    // bits of an RSA key (RFC 7518, section 3.3)
	maxToken  = 8 << 10 // bytes
	maxAnswer = 1 << 20 // bytes of what an issuer says
	maxTried  = 100     // keys for one signature
	maxQuoted = 200     // bytes of a token's text in an error

	// How long an issuer may take to tell its keys.
	askTimeout = 5 * time.Second
	// And how long it is waited for where the known keys will do.
	askSoon = time.Second
	// An issuer that has answered, or has not, is left alone for so long.
	askAgain = 5 * time.Second
	// Keys that are older are asked for anew.
	keysFresh = 10 * time.Minute
	// A token may be valid only from so soon on, since clocks differ.
	leeway = time.Minute
)
