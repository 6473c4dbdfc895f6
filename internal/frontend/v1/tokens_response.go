package v1

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// appendToken appends an access token without its closing brace. It never includes the hashes.
func appendToken(b []byte, a *command.AccessToken, now time.Time) []byte {
	b = appendString(b, `{"name":`, a.GetName())
	b = appendPermissions(b, a, now)
	b = appendText(b, "issuer", a.GetIssuer())
	b = appendText(b, "audience", a.GetAudience())
	before := `,"claims":{`
	for _, claim := range a.GetClaims() {
		b = appendTexts(appendString(b, before, claim.GetName()), ":", claim.GetValues())
		before = ","
	}
	if len(a.GetClaims()) > 0 {
		b = append(b, '}')
	}
	b = appendText(b, "certificate", a.GetCertificate())
	b = appendTime(b, `,"created":`, time.Unix(0, a.GetCreated()))
	return appendText(b, "by", a.GetBy())
}

// appendPermissions appends the permissions, the expiry and the quotas.
func appendPermissions(b []byte, a *command.AccessToken, now time.Time) []byte {
	b = appendTexts(b, `,"rights":`, a.GetRights())
	if a.GetExpires() != 0 {
		at := time.Unix(0, a.GetExpires())
		b = appendTime(b, `,"expires":`, at)
		b = appendMillis(b, `,"expires_in":`, at.Sub(now))
	}
	for _, q := range quotasOf(a) {
		if q.n > 0 {
			b = appendNumber(appendString(b, ",", q.name), ":", q.n)
		}
	}
	if text := maxHeadStartText(a); text != "" {
		b = append(append(b, `,"max_head_start":`...), text...)
	}
	return b
}

// appendSelf appends the caller's own permissions, without the closing brace. The API key and
// anonymous callers have no name.
func appendSelf(b []byte, a *command.AccessToken, identity string, now time.Time) []byte {
	start := len(b)
	b = appendPermissions(b, a, now)
	b[start] = '{' // replace the leading comma
	b = appendText(b, "name", a.GetName())
	return appendText(b, "identity", identity)
}

type quota struct {
	name string
	n    uint32 // 0 means unlimited
}

func quotasOf(a *command.AccessToken) []quota {
	return []quota{
		{"max_locks", a.GetMaxLocks()},
		{"max_waiting", a.GetMaxWaiting()},
		{"max_requests", a.GetMaxRequests()},
		{"max_sessions", a.GetMaxSessions()},
		{"max_tasks", a.GetMaxTasks()},
		{"max_rate_limits", a.GetMaxRateLimits()},
	}
}

// maxHeadStartText returns the longest head start that a allows, in seconds, or "" if it allows
// any. a may be nil.
func maxHeadStartText(a *command.AccessToken) string {
	if a == nil || a.MaxHeadStart == nil {
		return ""
	}
	return service.SecondsText(time.Duration(a.GetMaxHeadStart()))
}
