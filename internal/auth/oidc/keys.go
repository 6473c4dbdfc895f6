package oidc

import (
	"crypto"
	"crypto/rsa"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// keys is an issuer's usable signing keys.
type keys struct {
	all  []jose.JSONWebKey
	from jsontext.Value // the key set as it was fetched
	at   time.Time      // when it was fetched; zero if loaded from the cache file
}

var (
	errUnknownKey   = errors.New("its signing key is not published by its issuer")
	errBadSignature = errors.New("its signature is wrong")
	errOtherUse     = errors.New("its signing key is declared for another algorithm")

	errNoKeys = setupError{errors.New("it publishes no usable signing keys")}
)

// readKeys parses a JSON Web Key Set, skipping unsupported, symmetric and weak keys. If no key
// remains, it returns an empty set together with errNoKeys, because an issuer may withdraw all its
// keys. With any other error the set is nil.
func readKeys(from jsontext.Value, at time.Time) (*keys, error) {
	var set struct {
		Keys []jsontext.Value `json:"keys"`
	}
	if err := json.Unmarshal(from, &set); err != nil {
		return nil, err
	}
	if set.Keys == nil {
		return nil, setupError{errors.New("its response is not a JSON Web Key Set")}
	}
	k := &keys{from: from, at: at}
	for _, raw := range set.Keys {
		var one jose.JSONWebKey
		if one.UnmarshalJSON(raw) == nil && one.IsPublic() && (one.Use == "" || one.Use == "sig") && !isWeak(&one) {
			k.all = append(k.all, one)
		}
	}
	if len(k.all) == 0 {
		return k, errNoKeys
	}
	return k, nil
}

func isWeak(k *jose.JSONWebKey) bool {
	key, ok := k.Key.(*rsa.PublicKey)
	return ok && key.N.BitLen() < minRSA
}

// check returns the key that made the signature. If the signature has no key ID, any key may match.
// A key that declares an algorithm is used only with that algorithm (RFC 8725, section 3.1).
func (k *keys) check(signed *jose.JSONWebSignature) (*jose.JSONWebKey, error) {
	header, err, tried := &signed.Signatures[0].Protected, errUnknownKey, 0
	for i := range k.all {
		key := &k.all[i]
		if header.KeyID != "" && key.KeyID != header.KeyID || tried == maxTried {
			continue
		}
		if key.Algorithm != "" && key.Algorithm != header.Algorithm {
			if header.KeyID != "" && err == errUnknownKey {
				err = errOtherUse
			}
			continue
		}
		tried++
		if _, wrong := signed.Verify(key); wrong == nil {
			return key, nil
		}
		if header.KeyID != "" {
			err = errBadSignature
		}
	}
	return nil, err
}

// has reports whether the set contains key.
func (k *keys) has(key *jose.JSONWebKey) bool {
	public, ok := key.Key.(interface{ Equal(crypto.PublicKey) bool })
	return ok && slices.ContainsFunc(k.all, func(one jose.JSONWebKey) bool {
		return one.KeyID == key.KeyID && one.Algorithm == key.Algorithm && public.Equal(one.Key)
	})
}

// Signature identifies the key that verified a token.
type Signature struct {
	by  *issuer
	key *jose.JSONWebKey
}

// KeyIsCurrent reports whether the issuer still publishes the key, as far as is known. It returns
// true for the zero value. It is cheap and never blocks.
func (s Signature) KeyIsCurrent() bool {
	if s.by == nil {
		return true
	}
	k := s.by.current()
	return k.has(s.key)
}

// issuer is the cached state of a trusted issuer.
type issuer struct {
	all  *Issuers
	url  string
	keys atomic.Pointer[keys] // nil until the first successful fetch

	mu   sync.Mutex    // guards last
	last *fetchAttempt // nil before the first fetch
}

// fetchAttempt is one attempt to fetch an issuer's keys.
type fetchAttempt struct {
	done chan struct{} // closed when the other fields are set
	err  error
	at   time.Time
}

// current returns the cached keys, or nil. If they are stale, it starts a background refresh.
func (i *issuer) current() *keys {
	k := i.keys.Load()
	if k != nil && time.Since(k.at) > refreshAfter {
		i.refresh()
	}
	return k
}

// check verifies a signature. If the cached keys are stale, as after a restart, it first waits
// briefly for a refresh. If no cached key matches, it refreshes and tries again, even for a known
// key ID, because an issuer may reuse one.
func (i *issuer) check(signed *jose.JSONWebSignature) (Signature, error) {
	if k := i.keys.Load(); k != nil && time.Since(k.at) > refreshAfter {
		select {
		case <-i.refresh().done:
		case <-time.After(staleKeysWait):
		}
	}
	if k := i.current(); k != nil {
		if key, err := k.check(signed); err == nil {
			return Signature{i, key}, nil
		}
	}
	attempt := i.refresh()
	select {
	case <-attempt.done:
	case <-time.After(unknownKeyWait):
		return Signature{}, ErrUnreachable
	}
	var key *jose.JSONWebKey
	err := errUnknownKey
	if k := i.keys.Load(); k != nil {
		key, err = k.check(signed)
	}
	wrong := setupError{}
	switch {
	case err == nil:
		return Signature{i, key}, nil
	case errors.As(attempt.err, &wrong):
		return Signature{}, fmt.Errorf("its issuer is misconfigured: %w", wrong)
	case attempt.err != nil:
		return Signature{}, ErrUnreachable
	}
	return Signature{}, err
}

// refresh starts a background refresh, unless one is running or has just finished, and returns the
// latest attempt.
func (i *issuer) refresh() *fetchAttempt {
	i.mu.Lock()
	defer i.mu.Unlock()
	if attempt := i.last; attempt != nil {
		select {
		case <-attempt.done:
			if time.Since(attempt.at) < minFetchInterval {
				return attempt
			}
		default:
			return attempt
		}
	}
	attempt, before := &fetchAttempt{done: make(chan struct{})}, i.last
	i.last = attempt
	go func() {
		defer close(attempt.done)
		attempt.err = i.fetchAndStore()
		attempt.at = time.Now()
		failed := before != nil && before.err != nil
		switch {
		case errors.Is(attempt.err, errNoKeys) && !failed:
			i.all.config.Log.Warn("OIDC issuer has no usable signing keys; rejecting its tokens", "issuer", i.url, "error", attempt.err)
		case attempt.err != nil && !failed:
			i.all.config.Log.Warn("failed to fetch OIDC signing keys; using cached keys", "issuer", i.url, "error", attempt.err)
		case attempt.err == nil && failed:
			i.all.config.Log.Info("OIDC issuer has recovered", "issuer", i.url)
		}
	}()
	return attempt
}

// fetchAndStore fetches the keys and caches them.
func (i *issuer) fetchAndStore() error {
	from, err := i.all.fetch(i.url)
	if err != nil {
		return err
	}
	k, err := readKeys(from, time.Now())
	if k == nil {
		return err
	}
	if old := i.keys.Swap(k); old == nil || string(old.from) != string(k.from) {
		i.all.save()
	}
	return err
}
