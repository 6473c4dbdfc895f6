//go:build clients

package conformance

// pendingConnectionRules exempts a client that does not follow those rules yet.
var pendingConnectionRules = map[string]string{"connections/": "not implemented yet"}
