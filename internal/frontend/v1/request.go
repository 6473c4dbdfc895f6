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
func headerValue(call *call, name string) (string, error) {
	values := call.R.Header[name]
	switch len(values) {
	case 0:
		return "", nil
	case 1:
		return values[0], nil
	}
	return "", apierr.InvalidField(name, "The header "+strconv.Quote(name)+" appears more than once.")
}

// headerSecret returns the lock key or session ID in a header, or "" if it is absent.
func headerSecret(call *call, name string) (string, error) {
	value, err := headerValue(call, name)
	if err != nil || value == "" {
		return "", err
	}
	if _, ok := locktable.ParseKey(value); !ok {
		return "", apierr.InvalidField(name, "The header "+strconv.Quote(name)+" "+errKey.Error()+".")
	}
	return value, nil
}

// lockKey returns the value of the required Lock-Key header.
func lockKey(call *call) (string, error) {
	key, err := headerSecret(call, headerKey)
	if err == nil && key == "" {
		err = apierr.InvalidField(headerKey, `The header "Lock-Key" is required: it is the lock key from the acquire.`)
	}
	return key, err
}

// isCampaign reports whether an acquire is marked as a campaign in a leader election.
func isCampaign(call *call) (bool, error) {
	value, err := headerValue(call, headerElection)
	if err == nil && value != "" && value != "true" && value != "false" {
		err = apierr.InvalidField(headerElection, `The header "Lock-Election" must be true or false.`)
	}
	return value == "true", err
}

// sequenceNumber returns the request's per-session sequence number, or 0 if it has none.
func sequenceNumber(call *call, session string) (uint64, error) {
	value, err := headerValue(call, headerRequest)
	if err != nil || value == "" {
		return 0, err
	}
	if session == "" {
		return 0, apierr.InvalidField(headerRequest,
			`The header "Idempotency-Key" is a per-session sequence number, and this request has no session. Omit it: retries with the same lock key are already idempotent.`)
	}

	sequence, err := strconv.ParseUint(value, 10, 64)
	if err != nil || sequence == 0 || !service.Digits(value) {
		return 0, apierr.InvalidField(headerRequest,
			`The header "Idempotency-Key" must be a sequence number (1, 2, 3, …), not an opaque string.`)
	}
	return sequence, nil
}

// sequenceNumberWithKey is like sequenceNumber for a request whose lock key the server could
// generate.
func sequenceNumberWithKey(call *call, session, key string) (uint64, error) {
	sequence, err := sequenceNumber(call, session)
	if err == nil && sequence != 0 && key == "" {
		return 0, errNumberWithoutKey
	}
	return sequence, err
}

// A server-generated lock key would differ on each retry.
var errNumberWithoutKey = apierr.InvalidField("key",
	`The field "key" is required with "Idempotency-Key". Generate a lock key, and send the same one on each retry.`)
