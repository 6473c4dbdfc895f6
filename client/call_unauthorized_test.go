package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func unauthorized() *http.Response {
	response := problemResponse(http.StatusUnauthorized, "unauthorized")
	return response.response()
}

// newCalls has one new call for each path through the client.
var newCalls = map[string]func(context.Context, *Client) error{
	"TryLock": func(ctx context.Context, c *Client) error {
		_, err := c.TryLock(ctx, "x")
		return err
	},
	"Call": func(ctx context.Context, c *Client) error {
		_, err := c.Call(ctx, Request{Method: http.MethodPost, Path: "/v1/limits/x"})
		return err
	},
	"Stream": func(ctx context.Context, c *Client) error {
		_, err := c.Stream(ctx, Request{Path: "/v1/cluster/backup"})
		return err
	},
	"Watch": func(ctx context.Context, c *Client) (last error) {
		for _, last = range c.Watch(ctx) {
		}
		return last
	},
}

func TestNewCallIsRetriedOnceWithANewKey(t *testing.T) {
	for name, call := range newCalls {
		inBubble(t, func(t *testing.T, b *fixture) {
			path := filepath.Join(t.TempDir(), "key")
			write := func(key string) {
				if err := os.WriteFile(path, []byte(key), 0o600); err != nil {
					t.Error(err)
				}
			}
			write("old")
			var sent []string
			rotate := roundTripFunc(func(req *http.Request) (*http.Response, error) {
				sent = append(sent, req.Header.Get("Authorization"))
				write(strings.Repeat("new", min(len(sent), 3)))
				return unauthorized(), nil
			})
			c := b.clientOf([]string{"http://a"}, WithAPIKeyFile(path), WithHTTPClient(&http.Client{Transport: rotate}))
			start := time.Now()
			wantErr(t, call(t.Context(), c), ErrRefused)
			if !slices.Equal(sent, []string{"Bearer old", "Bearer new"}) || time.Since(start) != 0 {
				t.Errorf("%s sent %q in %v", name, sent, time.Since(start))
			}
		})
	}
}

func TestNewCallWithoutKeyGetsOneMoreHandshake(t *testing.T) {
	for base, want := range map[string]int{"https://a": 2, "http://a": 1} {
		inBubble(t, func(t *testing.T, b *fixture) {
			requests := 0
			deny := roundTripFunc(func(*http.Request) (*http.Response, error) {
				requests++
				return unauthorized(), nil
			})
			_, err := b.clientOf([]string{base}, WithAPIKey(""), WithHTTPClient(&http.Client{Transport: deny})).Lock(t.Context(), "x")
			if wantErr(t, err, ErrRefused); requests != want {
				t.Errorf("%s: got %d requests, want %d", base, requests, want)
			}
		})
	}
}

func TestRejectedCertificateEndsOnlyNewCalls(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		until := make(chan time.Time, 1)
		until <- time.Now()
		alert := roundTripFunc(func(req *http.Request) (*http.Response, error) {
			end := <-until
			if until <- end; time.Now().Before(end) {
				return nil, &net.OpError{Op: "remote error", Err: errors.New("tls: expired certificate")}
			}
			return b.net.RoundTrip(req)
		})
		c := b.client(WithHTTPClient(&http.Client{Transport: alert}))
		l := b.lock(c, "x", TTL(time.Minute))
		start := <-until
		until <- start.Add(30 * time.Second)
		_, err := c.Lock(t.Context(), "y")
		if wantErr(t, err, ErrUnavailable); !strings.Contains(err.Error(), "rejected the client certificate") || time.Since(start) > time.Second {
			t.Errorf("got %v after %v", err, time.Since(start))
		}
		time.Sleep(2 * time.Minute)
		if err := l.Err(); err != nil {
			t.Errorf("the holder did not outlast the rejection: %v", err)
		}
	})
}

func TestCertificateDefectIsNamed(t *testing.T) {
	past, future := time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	for want, leaf := range map[string]*x509.Certificate{
		"; it expired at " + past.UTC().Format(time.RFC3339):            {NotAfter: past},
		"; it is not valid before " + future.UTC().Format(time.RFC3339): {NotBefore: future, NotAfter: future},
		"; its extended key usage lacks clientAuth":                     {NotAfter: future, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}},
		"": {NotAfter: future},
	} {
		c := config{tls: &tls.Config{Certificates: []tls.Certificate{{Leaf: leaf}}}}
		if got := c.explainCredentials(&noResponseError{rejectedCertificate: true}).Error(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
