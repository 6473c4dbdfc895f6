package v1

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// changesOf describes a change to an access token for the audit log, without its secret. A nil
// token means that it does not exist.
func changesOf(old, a *command.AccessToken) string {
	if a == nil {
		return ""
	}
	var changes []string
	before, after := attributesOf(old), attributesOf(a)
	for i := range after {
		is, was := after[i].text, before[i].text
		switch {
		case is == was:
		case old == nil:
			changes = append(changes, after[i].name+" "+is)
		default:
			changes = append(changes, after[i].name+" "+cmp.Or(was, "none")+" -> "+cmp.Or(is, "none"))
		}
	}
	return strings.Join(changes, "; ")
}

// attribute is one property of an access token. Its text is empty if it is not set.
type attribute struct{ name, text string }

func attributesOf(a *command.AccessToken) []attribute {
	claims := make([]string, len(a.GetClaims()))
	for i, c := range a.GetClaims() {
		claims[i] = c.GetName() + "=" + strings.Join(c.GetValues(), "|")
	}
	expires := ""
	if a.GetExpires() != 0 {
		expires = time.Unix(0, a.GetExpires()).UTC().Format(timeFormat)
	}
	attributes := []attribute{
		{"rights", strings.Join(a.GetRights(), ", ")},
		{"expires", expires},
		{"issuer", a.GetIssuer()},
		{"audience", a.GetAudience()},
		{"claims", strings.Join(claims, ", ")},
		{"certificate", a.GetCertificate()},
	}
	for _, q := range quotasOf(a) {
		text := ""
		if q.n > 0 {
			text = strconv.FormatUint(uint64(q.n), 10)
		}
		attributes = append(attributes, attribute{q.name, text})
	}
	return append(attributes, attribute{"max_head_start", maxHeadStartText(a)})
}
