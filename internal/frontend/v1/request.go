package v1

import (
	"strconv"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// renewBody is the body of POST /v1/locks/{name}/renew.
type renewBody struct {
	key, session string
	ttl          time.Duration
}

var renewFields = []field[renewBody]{
	bind("key", readKey, func(b *renewBody) *string { return &b.key }),
	bind("ttl", readTTL, func(b *renewBody) *time.Duration { return &b.ttl }),
	bind("session", readKey, func(b *renewBody) *string { return &b.session }),
}

// holdsFields are the fields of POST /v1/holds/renew.
var holdsFields = renewFields[:2]

var errKeyMissing = errMissing("key", "it is the lock key from the acquire or claim")

// sessionBody is the body of POST /v1/sessions.
type sessionBody struct {
	id, owner, metadata string
	ttl                 time.Duration
}

var sessionFields = []field[sessionBody]{
	bind("id", readKey, func(b *sessionBody) *string { return &b.id }),
	bind("ttl", readTTL, func(b *sessionBody) *time.Duration { return &b.ttl }),
	bind("owner", readString, func(b *sessionBody) *string { return &b.owner }),
	bind("metadata", readString, func(b *sessionBody) *string { return &b.metadata }),
}

// ttlBody is the body of POST /v1/sessions/{id}/renew.
type ttlBody struct{ ttl time.Duration }

var ttlFields = []field[ttlBody]{
	bind("ttl", readTTL, func(b *ttlBody) *time.Duration { return &b.ttl }),
}

// The request headers of the v1 API.
const (
	headerKey      = "Lock-Key"
	headerSession  = "Lock-Session"
	headerRequest  = "Idempotency-Key"
	headerElection = "Lock-Election"
)

// headerValue returns the single value of a header, or "" if it is absent.
func headerValue(c *call, name string) (string, error) {
	values := c.R.Header[name]
	switch len(values) {
	case 0:
		return "", nil
	case 1:
		return values[0], nil
	}
	return "", apierr.InvalidField(name, "The header "+strconv.Quote(name)+" appears more than once.")
}

// headerSecret returns the lock key or session ID in a header, or "" if it is absent.
func headerSecret(c *call, name string) (string, error) {
	v, err := headerValue(c, name)
	if err != nil || v == "" {
		return "", err
	}
	if _, ok := locktable.ParseKey(v); !ok {
		return "", apierr.InvalidField(name, "The header "+strconv.Quote(name)+" "+errKey.Error()+".")
	}
	return v, nil
}

// lockKey returns the value of the required Lock-Key header.
func lockKey(c *call) (string, error) {
	key, err := headerSecret(c, headerKey)
	if err == nil && key == "" {
		err = apierr.InvalidField(headerKey, `The header "Lock-Key" is required: it is the lock key from the acquire.`)
	}
	return key, err
}

// isCampaign reports whether an acquire is marked as a campaign in a leader election.
func isCampaign(c *call) (bool, error) {
	v, err := headerValue(c, headerElection)
	if err == nil && v != "" && v != "true" && v != "false" {
		err = apierr.InvalidField(headerElection, `The header "Lock-Election" must be true or false.`)
	}
	return v == "true", err
}

// sequenceNumber returns the request's per-session sequence number, or 0 if it has none.
func sequenceNumber(c *call, session string) (uint64, error) {
	v, err := headerValue(c, headerRequest)
	if err != nil || v == "" {
		return 0, err
	}
	if session == "" {
		return 0, apierr.InvalidField(headerRequest, `The header "Idempotency-Key" is a per-session sequence number, and this request has no session. Omit it: retries with the same lock key are already idempotent.`)
	}
	n, err := strconv.ParseUint(v, 10, 64)
	if err != nil || n == 0 || !service.Digits(v) {
		return 0, apierr.InvalidField(headerRequest, `The header "Idempotency-Key" must be a sequence number (1, 2, 3, …), not an opaque string.`)
	}
	return n, nil
}

// sequenceNumberWithKey is like sequenceNumber for a request whose lock key the server could
// generate.
func sequenceNumberWithKey(c *call, session, key string) (uint64, error) {
	n, err := sequenceNumber(c, session)
	if err == nil && n != 0 && key == "" {
		return 0, errNumberWithoutKey
	}
	return n, err
}

// A server-generated lock key would differ on each retry.
var errNumberWithoutKey = apierr.InvalidField("key", `The field "key" is required with "Idempotency-Key". Generate a lock key, and send the same one on each retry.`)
