package client_test

import (
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
)

// roundTrip adapts a function to http.RoundTripper.
type roundTrip func(r *http.Request) (*http.Response, error)

func (f roundTrip) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// The client parses input as the tables in test/cases specify, and sends no request for invalid
// input.
func TestInputParsingMatchesSharedCases(t *testing.T) {
	var sent *http.Request
	server := client.WithHTTPClient(&http.Client{Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
		// sent to every endpoint, so not the request under test
		if strings.HasSuffix(r.URL.Path, "/v1/cluster/id") {
			return nil, errors.New("not here")
		}
		sent = r
		header := http.Header{"Content-Type": {"application/problem+json"}}
		body := io.NopCloser(strings.NewReader(`{"code": "invalid_request", "detail": "This is a test."}`))
		return &http.Response{StatusCode: http.StatusBadRequest, Header: header, Body: body, Request: r}, nil
	})})
	ask := func(c *client.Client, err error, name string) error {
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }()
		_, err = c.TryLock(t.Context(), name)
		if sent != nil {
			return nil
		}
		return err
	}
	for table, run := range map[string]func(text string) error{
		"addresses.json": func(text string) error {
			c, err := client.New([]string{text}, server)
			return ask(c, err, "x")
		},
		"addresses.json#": func(text string) error { // the same table, through the environment
			if text == "" {
				return errors.New("an empty variable counts as unset, so the default applies")
			}
			t.Setenv("DOUBLEDUTCH_SERVER", text)
			c, err := client.New(nil, server)
			return ask(c, err, "x")
		},
		"keys.json": func(text string) error {
			c, err := client.New([]string{"a"}, server, client.WithAPIKey(text))
			return ask(c, err, "x")
		},
		"names.json": func(text string) error {
			c, err := client.New([]string{"a"}, server)
			return ask(c, err, text)
		},
	} {
		data, err := os.ReadFile(filepath.Join("..", "test", "cases", strings.TrimSuffix(table, "#")))
		if err != nil {
			t.Fatal(err)
		}
		var file struct {
			Cases []struct {
				Input, Hex, Refused string
				Want                any
			}
		}
		if err := json.Unmarshal(data, &file); err != nil || len(file.Cases) < 10 {
			t.Fatalf("%s: %v", table, err)
		}
		for _, c := range file.Cases {
			b, err := hex.DecodeString(c.Hex)
			if err != nil {
				t.Fatal(err)
			}
			sent = nil
			err = run(c.Input + string(b))
			if (err != nil) != (c.Refused != "") || err != nil && sent != nil {
				t.Errorf("%s: %.80q gives %v; want %s", table, c.Input, err, c.Refused)
			}
			if sent == nil {
				continue
			}
			got := map[string]string{
				"keys.json":  strings.TrimPrefix(sent.Header.Get("Authorization"), "Bearer "),
				"names.json": strings.TrimPrefix(sent.URL.Path, "/v1/locks/"),
			}[table]
			if servers, several := c.Want.([]any); several {
				base := sent.URL.Scheme + "://" + sent.URL.Host + strings.TrimSuffix(sent.URL.Path, "/v1/locks/x")
				if !slices.Contains(servers, any(base)) {
					t.Errorf("%q was sent to %s", c.Input, base)
				}
			} else if got != c.Want {
				t.Errorf("%.80q was sent as %.80q", c.Input, got)
			}
		}
	}
}

// By default, the API key and the CA certificates come from the environment, even from files with a
// byte-order mark and CRLF line endings.
func TestCredentialsFromEnvironment(t *testing.T) {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer sesame" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"name":"x","held":false,"holders":[],"queue":[]}`)
	}))
	s.Config.ErrorLog = log.New(io.Discard, "", 0) // one client rejects the certificate
	s.StartTLS()
	t.Cleanup(s.Close)
	look := func(endpoints []string, options ...client.Option) error {
		c, err := client.New(endpoints, append([]client.Option{client.WithPatience(time.Minute)}, options...)...)
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }()
		_, err = c.Get(t.Context(), "x")
		return err
	}
	t.Setenv("DOUBLEDUTCH_SERVER", s.URL)
	if err := look(nil, client.WithPatience(time.Second)); !errors.Is(err, client.ErrUnavailable) {
		t.Errorf("untrusted certificate: got %v, want ErrUnavailable", err)
	}
	dir := t.TempDir()
	save := func(name, content string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	root := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}))
	t.Setenv("DOUBLEDUTCH_CA_CERT", save("ca.pem", "\ufeff"+strings.ReplaceAll(root, "\n", "\r\n")))
	if err := look(nil); !errors.Is(err, client.ErrRefused) {
		t.Errorf("no API key: got %v, want ErrRefused", err)
	}
	t.Setenv("DOUBLEDUTCH_API_KEY_FILE", save("key", "\ufeffsesame\r\n"))
	if err := errors.Join(look(nil), look([]string{s.URL})); err != nil {
		t.Error(err)
	}
	if err := look(nil, client.WithAPIKey("")); !errors.Is(err, client.ErrRefused) {
		t.Errorf("empty WithAPIKey: got %v, want ErrRefused", err)
	}
	t.Setenv("DOUBLEDUTCH_API_KEY", "sesame")
	if err := look(nil); err == nil || !strings.Contains(err.Error(), "are both set") {
		t.Error(err)
	}
	t.Setenv("DOUBLEDUTCH_API_KEY_FILE", "")
	if err := look(nil); err != nil {
		t.Error(err)
	}
	t.Setenv("DOUBLEDUTCH_CA_CERT", save("ca.pem", "none"))
	if err := look(nil); err == nil || !strings.Contains(err.Error(), "DOUBLEDUTCH_CA_CERT: "+dir) {
		t.Error(err)
	}
}

// The environment's API key is sent only to the environment's servers.
func TestAPIKeyIsWithheldFromOtherServers(t *testing.T) {
	const named = "http://127.0.0.1:24011"
	for _, tt := range []struct {
		endpoints         []string
		server, key, file string
		want              string // the Authorization header, or "error" if New fails
	}{
		{nil, named, "s3cret", "", "Bearer s3cret"},
		{[]string{named}, named, "s3cret", "", "Bearer s3cret"},
		{[]string{named}, "127.0.0.1:24011,127.0.0.1:24012", "s3cret", "", "Bearer s3cret"},
		{[]string{named}, "", "s3cret", "", "Bearer s3cret"},
		{[]string{named}, "localhost:24011", "s3cret", "", "Bearer s3cret"},
		{[]string{named}, "[::1]:24011", "s3cret", "", "Bearer s3cret"},
		{[]string{named}, "localhost:24012", "s3cret", "", ""},
		{[]string{named}, "https://localhost:24011", "s3cret", "", ""},
		{[]string{"http://127.0.0.1.example:24011"}, "localhost.example:24011", "s3cret", "", ""},
		{[]string{named}, "https://locks.example", "s3cret", "", ""},
		{[]string{named}, "https://locks.example", "", "/no/such/file", ""},
		{[]string{named}, "nonsense:", "s3cret", "", ""},
		{[]string{named}, "", "", "/no/such/file", ""},
		{nil, named, "", "/no/such/file", "error"},
		{[]string{named}, "https://locks.example by run", "s3cret", "", "Bearer s3cret"},
	} {
		server, byRun, _ := strings.Cut(tt.server, " ")
		t.Setenv("DOUBLEDUTCH_SERVER", server)
		t.Setenv("DOUBLEDUTCH_SERVER_FROM_RUN", byRun)
		t.Setenv("DOUBLEDUTCH_API_KEY", tt.key)
		t.Setenv("DOUBLEDUTCH_API_KEY_FILE", tt.file)
		sent := ""
		c, err := client.New(tt.endpoints, client.WithHTTPClient(&http.Client{Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
			sent = r.Header.Get("Authorization")
			// a final response, so that no release follows
			return &http.Response{StatusCode: http.StatusUnauthorized, Body: http.NoBody, Request: r}, nil
		})}))
		if err != nil {
			sent = "error"
		} else {
			_, _ = c.TryLock(t.Context(), "x")
			_ = c.Close()
		}
		if sent != tt.want {
			t.Errorf("%+v: sent %q, %v", tt, sent, err)
		}
	}
}
