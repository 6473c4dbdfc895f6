package server

import (
	"bytes"
	"errors"
	"strings"
	"sync"

	"github.com/doubledutch-lock/doubledutch/internal/auth"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// Clients and servers read their secret from the same environment variable, so a server can inherit
// an application's access token. As an API key, that secret would have all permissions, and would
// outlast its revocation. The server therefore ignores such a key, but keeps authentication on.

// apiKeys are the API keys that the operator has given to the server, including any that it ignores.
type apiKeys struct {
	mu                 sync.Mutex // guards the fields below, and orders the updates of the service
	primary, secondary string
	// tokensAtStart stands in for the backend's access tokens until the node has finished opening.
	tokensAtStart *locktable.AccessTokens
	// ignored maps each ignored key to the name of its access token. An entry lasts for as long as
	// the key is the primary or the secondary one, even if the access token is revoked or rotated.
	ignored map[string]string
}

// ScreenAPIKeys withdraws each API key that is one of the access tokens. Call it once those are
// known, before the node serves requests.
func (s *Server) ScreenAPIKeys(known *locktable.AccessTokens) {
	s.keys.mu.Lock()
	defer s.keys.mu.Unlock()

	s.keys.tokensAtStart = known
	s.applyAPIKeys(known)
}

// ChangeAPIKey replaces Config.APIKey and Config.SecondaryAPIKey, and rejects other API keys from
// then on. It ignores a key that is an access token. It cannot add a key to a server that started
// without one, or remove the key.
func (s *Server) ChangeAPIKey(key, secondary string) error {
	if s.config.APIKey == "" || key == "" {
		return errors.New("adding or removing the API key requires a restart")
	}

	s.keys.mu.Lock()
	defer s.keys.mu.Unlock()

	known := s.backend.AccessTokens()
	if known == nil {
		known = s.keys.tokensAtStart
	}

	s.keys.primary = key
	s.keys.secondary = secondary
	s.applyAPIKeys(known)
	return nil
}

// HasAPIKey reports whether the server has an API key that it does not ignore.
func (s *Server) HasAPIKey() bool { return s.svc.HasAPIKey() }

// applyAPIKeys passes the usable keys to the service. The caller holds s.keys.mu.
func (s *Server) applyAPIKeys(known *locktable.AccessTokens) {
	ignored := make(map[string]string)
	for _, key := range []string{s.keys.primary, s.keys.secondary} {
		if name, isToken := s.keys.accessTokenName(key, known); isToken {
			ignored[key] = name
		}
	}
	s.keys.ignored = ignored

	s.svc.SetAPIKey(s.screen(s.keys.primary, known), s.screen(s.keys.secondary, known))
}

// accessTokenName returns the name of the access token whose secret is key, or was when the server
// started to ignore it. The caller holds k.mu.
func (k *apiKeys) accessTokenName(key string, known *locktable.AccessTokens) (name string, isToken bool) {
	if key == "" || known == nil {
		return "", false
	}

	hash := auth.HashKey(key).SHA256
	for _, token := range known.All {
		if bytes.Equal(token.GetSha256(), hash[:]) {
			return token.GetName(), true
		}
	}

	name, isToken = k.ignored[key]
	return name, isToken
}

// screen returns key, or "" if it is ignored. known is nil while the node starts.
func (s *Server) screen(key string, known *locktable.AccessTokens) string {
	if key == "" || known == nil {
		return key
	}

	if name, isIgnored := s.keys.ignored[key]; isIgnored {
		s.log.Error("ignoring the API key, because it is an access token; give the server its own key in DOUBLEDUTCH_API_KEY or --api-key-file",
			"token", name)
		return ""
	}

	// The prefix proves nothing: an operator may have copied the secret from another cluster.
	if strings.HasPrefix(key, auth.SecretPrefix) {
		s.log.Warn("the API key looks like an access token, but has all permissions; give the server its own key")
	}
	return key
}
