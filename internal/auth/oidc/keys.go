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

// keys are those that an issuer has named.
type keys struct {
	all  []jose.JSONWebKey
	from jsontext.Value // what the issuer said
	at   time.Time      // when; zero: before the last start
}

var (
	errUnknownKey   = errors.New("its issuer does not know the key that it is signed with")
	errBadSignature = errors.New("its signature is wrong")
	errOtherUse     = errors.New("its issuer uses the key that it is signed with for another algorithm")

	errNoKeys = setupError{errors.New("it names no keys that signatures can be checked with")}
)

// readKeys reads a JSON Web Key Set. Keys of unknown kinds, secret ones and weak ones are skipped. If none is left, the set comes with errNoKeys:
// an issuer may have withdrawn all its keys. With another error there is no set.
func readKeys(from jsontext.Value, at time.Time) (*keys, error) {
	var set struct {
		Keys []jsontext.Value `json:"keys"`
	}
	if err := json.Unmarshal(from, &set); err != nil {
		return nil, err
	}
	if set.Keys == nil {
		return nil, setupError{errors.New("what it answers is no set of keys")}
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

// check returns which of the keys has signed. A signature that does not say by which it was made can be by any. A key that is said to be for one
// algorithm is for no other (RFC 8725, section 3.1).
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

// has tells whether the key is one of them.
func (k *keys) has(key *jose.JSONWebKey) bool {
	public, ok := key.Key.(interface{ Equal(crypto.PublicKey) bool })
	return ok && slices.ContainsFunc(k.all, func(one jose.JSONWebKey) bool {
		return one.KeyID == key.KeyID && one.Algorithm == key.Algorithm && public.Equal(one.Key)
	})
}

// Signature is by whose key a token is good.
type Signature struct {
	by  *issuer
	key *jose.JSONWebKey
}

// Stands tells whether the issuer still has the key, as far as it has said. The zero value always stands. It does not wait, and costs next to
// nothing.
func (s Signature) Stands() bool {
	if s.by == nil {
		return true
	}
	k := s.by.present()
	return k.has(s.key)
}

// issuer is one of those that are trusted.
type issuer struct {
	all  *Issuers
	url  string
	keys atomic.Pointer[keys] // the newest; nil: it has never named any

	mu   sync.Mutex // guards last
	last *question  // nil: it was never asked
}

// question is one attempt to learn the keys of an issuer.
type question struct {
	over chan struct{} // closed in the end; then the rest is there
	err  error
	at   time.Time
}

// present returns the newest keys; nil: there are none. Old ones are asked for anew meanwhile.
func (i *issuer) present() *keys {
	k := i.keys.Load()
	if k != nil && time.Since(k.at) > keysFresh {
		i.ask()
	}
	return k
}

// check returns whether the issuer has signed, and with which key. What the known keys do not prove, those may that the issuer has by now: also a
// new key may have an old name. An issuer that answers soon is heard first if its keys are old, as after a restart.
func (i *issuer) check(signed *jose.JSONWebSignature) (Signature, error) {
	if k := i.keys.Load(); k != nil && time.Since(k.at) > keysFresh {
		select {
		case <-i.ask().over:
		case <-time.After(askSoon):
		}
	}
	if k := i.present(); k != nil {
		if key, err := k.check(signed); err == nil {
			return Signature{i, key}, nil
		}
	}
	q := i.ask()
	<-q.over
	var key *jose.JSONWebKey
	err := errUnknownKey
	if k := i.keys.Load(); k != nil {
		key, err = k.check(signed)
	}
	wrong := setupError{}
	switch {
	case err == nil:
		return Signature{i, key}, nil
	case errors.As(q.err, &wrong):
		return Signature{}, fmt.Errorf("the keys of its issuer cannot be had: %w", wrong)
	case q.err != nil:
		return Signature{}, ErrUnreachable
	}
	return Signature{}, err
}

// ask has the issuer asked for its keys, unless that is under way, or has just been done. It does not wait.
func (i *issuer) ask() *question {
	i.mu.Lock()
	defer i.mu.Unlock()
	if q := i.last; q != nil {
		select {
		case <-q.over:
			if time.Since(q.at) < askAgain {
				return q
			}
		default:
			return q
		}
	}
	q, before := &question{over: make(chan struct{})}, i.last
	i.last = q
	go func() {
		defer close(q.over)
		q.err = i.learn()
		q.at = time.Now()
		failed := before != nil && before.err != nil
		switch {
		case errors.Is(q.err, errNoKeys) && !failed:
			i.all.config.Log.Warn("an issuer of identities has no keys; its tokens are refused", "issuer", i.url, "error", q.err)
		case q.err != nil && !failed:
			i.all.config.Log.Warn("an issuer of identities does not answer with its keys; the known ones still count", "issuer", i.url, "error", q.err)
		case q.err == nil && failed:
			i.all.config.Log.Info("the issuer of identities tells its keys again", "issuer", i.url)
		}
	}()
	return q
}

// learn fetches the keys and keeps them.
func (i *issuer) learn() error {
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
