package v1

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// readUsageQuery reports whether the query asks for the usage of access tokens. That is not the
// default, because a listing is also a file for "token apply", which rejects fields it does not know.
func readUsageQuery(call *call) (withUsage bool, err error) {
	err = readQuery(call, params{"usage": asChoice(&withUsage, "true", "false")})
	return withUsage, err
}

// appendTokenUsage appends the field "usage" of an access token. This node's table is current
// enough, because the caller has just read the access token from it with a linearizable read.
func (s *Frontend) appendTokenUsage(b []byte, token *command.AccessToken) []byte {
	var quotas []locktable.Capacity
	s.backend.ReadStale(func(table *locktable.Table, _ uint64, _ time.Duration) { quotas = table.Quotas(token) })

	b = append(b, `,"usage":{`...)
	separator := ""
	for _, quota := range quotas {
		b = appendString(b, separator, string(quota.Resource))
		b = appendNumber(b, ":", quota.Used)
		separator = ","
	}
	return append(b, '}')
}
