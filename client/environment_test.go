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

// A sharedCase is a row of a table in test/cases.
type sharedCase struct {
	Input   string
	Hex     string // further input, which is not valid UTF-8
	Refused string // why the input is invalid, if it is
	Want    any
}

// eachSharedCase passes each input of a table to try, which returns the request that the client has
// sent. Invalid input must cause an error instead. For the other cases, it calls check.
func eachSharedCase(
	t *testing.T,
	table string,
	try func(input string) (*http.Request, error),
	check func(c sharedCase, sent *http.Request),
) {
	t.Helper()
	data := must[[]byte](t)(os.ReadFile(filepath.Join("..", "test", "cases", table)))
	var file struct{ Cases []sharedCase }
	if err := json.Unmarshal(data, &file); err != nil || len(file.Cases) < 10 {
		t.Fatalf("%s has %d cases: %v", table, len(file.Cases), err)
	}

	for _, c := range file.Cases {
		c.Input += string(must[[]byte](t)(hex.DecodeString(c.Hex)))
		sent, err := try(c.Input)
		switch {
		case c.Refused != "" && (sent != nil || err == nil):
			t.Errorf("%.80q was accepted, want the error %s", c.Input, c.Refused)
		case c.Refused == "" && sent == nil:
			t.Errorf("%.80q was not sent: %v", c.Input, err)
		case c.Refused == "":
			check(c, sent)
		}
	}
}

// sentByTryLock tries to acquire a lock at a server that rejects every request. It returns the client's
// request, or nil if there was none, and the client's error.
func sentByTryLock(t *testing.T, endpoints []string, name string, options ...client.Option) (*http.Request, error) {
	var sent *http.Request
	server := roundTrip(func(r *http.Request) (*http.Response, error) {
		if strings.HasSuffix(r.URL.Path, "/v1/cluster/id") { // it goes to every endpoint
			return nil, errors.New("not here")
		}
		sent = r
		header := http.Header{"Content-Type": {"application/problem+json"}}
		body := io.NopCloser(strings.NewReader(`{"code": "invalid_request", "detail": "This is a test."}`))
		return &http.Response{StatusCode: http.StatusBadRequest, Header: header, Body: body, Request: r}, nil
	})

	c, err := client.New(endpoints, append(options, client.WithHTTPClient(&http.Client{Transport: server}))...)
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.Close() }()
	_, err = c.TryLock(t.Context(), name)
	return sent, err
}

// The client parses input as the tables in test/cases specify, and sends no request for invalid
// input.
func TestInputParsingMatchesSharedCases(t *testing.T) {
	checkAddress := func(t *testing.T) func(sharedCase, *http.Request) {
		return func(c sharedCase, sent *http.Request) {
			base := sent.URL.Scheme + "://" + sent.URL.Host + strings.TrimSuffix(sent.URL.Path, "/v1/locks/x")
			if !slices.Contains(c.Want.([]any), any(base)) {
				t.Errorf("%q was sent to %s, want one of %v", c.Input, base, c.Want)
			}
		}
	}

	t.Run("addresses", func(t *testing.T) {
		try := func(address string) (*http.Request, error) { return sentByTryLock(t, []string{address}, "x") }
		eachSharedCase(t, "addresses.json", try, checkAddress(t))
	})

	t.Run("addresses in the environment", func(t *testing.T) {
		try := func(address string) (*http.Request, error) {
			if address == "" {
				return nil, errors.New("an empty variable counts as unset, so the default applies")
			}
			t.Setenv("DOUBLEDUTCH_SERVER", address)
			return sentByTryLock(t, nil, "x")
		}
		eachSharedCase(t, "addresses.json", try, checkAddress(t))
	})

	t.Run("API keys", func(t *testing.T) {
		try := func(key string) (*http.Request, error) {
			return sentByTryLock(t, []string{"http://a"}, "x", client.WithAPIKey(key))
		}
		eachSharedCase(t, "keys.json", try, func(c sharedCase, sent *http.Request) {
			if got := strings.TrimPrefix(sent.Header.Get("Authorization"), "Bearer "); got != c.Want {
				t.Errorf("%.80q was sent as %.80q", c.Input, got)
			}
		})
	})

	t.Run("names", func(t *testing.T) {
		try := func(name string) (*http.Request, error) { return sentByTryLock(t, []string{"http://a"}, name) }
		eachSharedCase(t, "names.json", try, func(c sharedCase, sent *http.Request) {
			if got := strings.TrimPrefix(sent.URL.Path, "/v1/locks/"); got != c.Want {
				t.Errorf("%.80q was sent as %.80q", c.Input, got)
			}
		})
	})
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
		c, err := client.New(endpoints, append([]client.Option{client.WithRetryTimeout(time.Minute)}, options...)...)
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }()
		_, err = c.Get(t.Context(), "x")
		return err
	}
	t.Setenv("DOUBLEDUTCH_SERVER", s.URL)
	if err := look(nil, client.WithRetryTimeout(time.Second)); !errors.Is(err, client.ErrUnavailable) {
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
		{[]string{named}, "http://127.0.0.1:24011,http://127.0.0.1:24012", "s3cret", "", "Bearer s3cret"},
		{[]string{named}, "", "s3cret", "", "Bearer s3cret"},
		{[]string{named}, "http://localhost:24011", "s3cret", "", "Bearer s3cret"},
		{[]string{named}, "http://[::1]:24011", "s3cret", "", "Bearer s3cret"},
		{[]string{named}, "http://localhost:24012", "s3cret", "", ""},
		{[]string{named}, "https://localhost:24011", "s3cret", "", ""},
		{[]string{"http://127.0.0.1.example:24011"}, "http://localhost.example:24011", "s3cret", "", ""},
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

func TestPathInTheEnvironmentIsUnquotedButNotExpanded(t *testing.T) {
	home := t.TempDir()
	if err := os.WriteFile(filepath.Join(home, "key"), []byte("s3cret"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("HOME", home)

	t.Setenv("DOUBLEDUTCH_API_KEY_FILE", `"`+filepath.Join(home, "key")+`"`)
	c, err := client.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	_ = c.Close()

	for _, path := range []string{"~/key", "$HOME/key"} {
		t.Setenv("DOUBLEDUTCH_API_KEY_FILE", path)
		if _, err := client.New(nil); !errors.Is(err, os.ErrNotExist) || !strings.Contains(err.Error(), path) {
			t.Errorf("%s: got %v, want an error that the file does not exist", path, err)
		}
	}
}
