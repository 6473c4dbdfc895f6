package oidc

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// CheckIssuer returns what is wrong with the address of an issuer, or nil. Keys that come in clear could be anybody's, so that only issuers on
// this machine may do without TLS.
func CheckIssuer(address string) error {
	u, err := url.Parse(address)
	switch {
	case err != nil || u.Host == "" || u.User != nil || u.RawQuery != "" || u.Fragment != "":
		return errors.New("the address of an issuer looks like https://issuer.example/path")
	case u.Scheme == "https" || isHere(u):
		return nil
	}
	return errors.New("the address of an issuer begins with https://")
}

// isHere tells whether an address without TLS is on this machine.
func isHere(u *url.URL) bool {
	ip, err := netip.ParseAddr(u.Hostname())
	return u.Scheme == "http" && (u.Hostname() == "localhost" || err == nil && ip.IsLoopback())
}

// fetch asks an issuer for its keys, by way of the document that says where they are.
func (s *Issuers) fetch(issuer string) (jsontext.Value, error) {
	if err := CheckIssuer(issuer); err != nil {
		return nil, err
	}
	transport, err := s.transport()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), askTimeout)
	defer cancel()
	client := &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	answer, err := get(ctx, client, strings.TrimSuffix(issuer, "/")+"/.well-known/openid-configuration")
	if err != nil {
		return nil, err
	}
	var about struct {
		Issuer string `json:"issuer"`
		Keys   string `json:"jwks_uri"`
	}
	if err := json.Unmarshal(answer, &about); err != nil {
		return nil, setupError{fmt.Errorf("what it says of itself cannot be read: %w", err)}
	}
	if about.Issuer != issuer {
		return nil, setupError{fmt.Errorf("it calls itself %s", quoted(about.Issuer))}
	}
	// An issuer somewhere else has no business with what listens on this machine only.
	at, err := url.Parse(about.Keys)
	if err != nil || at.Scheme != "https" && !(strings.HasPrefix(issuer, "http:") && isHere(at)) {
		return nil, setupError{fmt.Errorf("its keys are at %s, which does not begin with https://", quoted(about.Keys))}
	}
	return get(ctx, client, about.Keys)
}

// get fetches a document.
func get(ctx context.Context, client *http.Client, address string) (jsontext.Value, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Accept", "application/json")
	resp, err := client.Do(req)
	if untrusted := (*tls.CertificateVerificationError)(nil); errors.As(err, &untrusted) {
		return nil, setupError{errors.New("this server does not trust its certificate; --issuer-ca names more authorities")}
	}
	if odd := (tls.RecordHeaderError{}); errors.Is(err, http.ErrSchemeMismatch) || errors.As(err, &odd) {
		return nil, setupError{fmt.Errorf("%s speaks no TLS", address)}
	}
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		err := fmt.Errorf("%s answers %s", address, resp.Status)
		if resp.StatusCode < 500 && resp.StatusCode != http.StatusTooManyRequests && resp.StatusCode != http.StatusRequestTimeout {
			err = setupError{err}
		}
		return nil, err
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer+1))
	if err == nil && len(body) > maxAnswer {
		err = fmt.Errorf("%s answers with more than %d bytes", address, maxAnswer)
	}
	return body, err
}
