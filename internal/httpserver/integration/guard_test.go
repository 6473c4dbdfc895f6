package integration_test

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// header lists request headers as pairs of name and value.
type header []string

// The default headers of common HTTP clients over plain HTTP.
var programs = map[string]header{
	"curl":            {"User-Agent", "curl/7.88.1", "Accept", "*/*"},
	"wget":            {"User-Agent", "Wget/1.21.3", "Accept", "*/*", "Accept-Encoding", "identity"},
	"Python requests": {"User-Agent", "python-requests/2.32.3", "Accept-Encoding", "gzip, deflate", "Accept", "*/*"},
	"Go":              {"User-Agent", "Go-http-client/1.1", "Accept-Encoding", "gzip"},
	"Java":            {"User-Agent", "Java/21", "Accept", "text/html, image/gif, image/jpeg, *; q=.2, */*; q=.2"},
	"Node.js":         {"User-Agent", "node", "Accept", "*/*", "Accept-Language", "*", "Sec-Fetch-Mode", "cors", "Accept-Encoding", "gzip, deflate"},
	"Deno":            {"User-Agent", "Deno/2.1", "Accept", "*/*", "Accept-Language", "*", "Accept-Encoding", "gzip,br"},
	"PowerShell":      {"User-Agent", "Mozilla/5.0 (Windows NT 10.0; Microsoft Windows 10.0.19045; en-US) PowerShell/7.4.0", "Accept-Encoding", "gzip, deflate, br"},
	"nothing":         {},
}

// The headers that browsers send over plain HTTP for an image or a frame, and the closest that a
// same-site script can come to imitating other clients.
var (
	browsers = map[string]header{
		"Chrome": {
			"User-Agent", "Mozilla/5.0 (Windows NT 10.0; Win64; x64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/142.0.0.0 Safari/537.36",
			"Accept", "image/avif,image/webp,image/apng,image/svg+xml,image/*,*/*;q=0.8", "Accept-Encoding", "gzip, deflate", "Accept-Language", "en-US,en;q=0.9",
		},
		"Firefox": {
			"User-Agent", "Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0",
			"Accept", "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8", "Accept-Language", "de,en-US;q=0.7", "Accept-Encoding", "gzip, deflate", "Upgrade-Insecure-Requests", "1",
		},
		"Safari": {
			"User-Agent", "Mozilla/5.0 (Macintosh; Intel Mac OS X 10_15_7) AppleWebKit/605.1.15 (KHTML, like Gecko) Version/18.5 Safari/605.1.15",
			"Accept", "*/*", "Accept-Language", "en-GB,en;q=0.9", "Accept-Encoding", "gzip, deflate",
		},
		"a video": {
			"User-Agent", "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/142.0.0.0 Safari/537.36",
			"Accept", "*/*", "Accept-Encoding", "identity;q=1, *;q=0", "Accept-Language", "en", "Range", "bytes=0-",
		},
	}
	disguised = map[string]header{
		"as curl": {"User-Agent", "curl/7.88.1", "Accept", "*/*", "Accept-Language", "", "Accept-Encoding", "gzip, deflate"},
		"as Node": {"User-Agent", "node", "Accept", "*/*", "Accept-Language", "*", "Accept-Encoding", "gzip, deflate"},

		"as Node, in a secure context": {"User-Agent", "node", "Accept-Language", "*", "Sec-Fetch-Mode", "cors", "Sec-Fetch-Site", "same-origin"},
	}
)

// asker returns a function that sends a request to a server configured for the network, and returns
// the status. The server does not listen.
func asker(t *testing.T, change func(*server.Config)) func(method, host, path string, headers ...header) int {
	t.Helper()
	n, err := node.Open(t.Context(), node.Config{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() })
	c := server.Config{Backend: n, Logger: slog.New(slog.DiscardHandler), Listen: "0.0.0.0:7333", Insecure: true}
	change(&c)
	s, err := server.New(c)
	if err != nil {
		t.Fatal(err)
	}
	return func(method, host, path string, headers ...header) int {
		r := httptest.NewRequestWithContext(t.Context(), method, path, http.NoBody)
		r.Host = host
		for _, h := range headers {
			for i := 0; i < len(h); i += 2 {
				r.Header.Set(h[i], h[i+1])
			}
		}
		w := httptest.NewRecorder()
		s.ServeHTTP(w, r)
		if w.Code == http.StatusConflict { // the guard allowed it, and the lock is held
			return http.StatusOK
		}
		return w.Code
	}
}

func defaultConfig(*server.Config) {}

const (
	textPath = "/getLock/prod/3600"
	own      = "10.0.0.5:7333"
)

// Applications may use any host name.
func TestGuardAllowsApplications(t *testing.T) {
	ask := asker(t, defaultConfig)
	for who, h := range programs {
		for _, host := range []string{own, "locks", "n1:80", "locks.prod.svc.cluster.local", "doubledutch.prod", "lb-1.eu.example.com", "[2001:db8::1]:7333", "127.0.0.1:7333"} {
			for _, c := range [][2]string{{"GET", textPath}, {"GET", "/v1/locks"}, {"POST", "/v1/locks/x"}, {"GET", "/metrics"}} {
				if got := ask(c[0], host, c[1], h); got != 200 {
					t.Errorf("%s, %s %s at %s: %d", who, c[0], c[1], host, got)
				}
			}
		}
	}
}

// URLSession on macOS sends Accept-Language as a browser does, but is not one.
func TestGuardAllowsApplicationsWithALanguageAtTheServersAddress(t *testing.T) {
	ask := asker(t, defaultConfig)
	for _, agent := range []header{nil, {"User-Agent", "app/1 CFNetwork/3826 Darwin/25.0.0"}} {
		if got := ask("GET", own, textPath, agent, header{"Accept-Language", "en-GB,en;q=0.9"}); got != 200 {
			t.Errorf("%v: %d", agent, got)
		}
	}
}

// The requests come from a page on evil.example, whose name now resolves to this server.
func TestGuardStopsDNSRebinding(t *testing.T) {
	ask := asker(t, defaultConfig)
	for _, group := range []map[string]header{browsers, disguised} {
		for who, h := range group {
			for _, host := range []string{"evil.example:7333", "127.0.0.1.nip.io", "localhost.evil.example", "EVIL.example."} {
				for _, c := range [][2]string{{"GET", textPath}, {"GET", "/v1/locks"}, {"POST", "/v1/locks/x"}, {"GET", "/v1/cluster/backup"}} {
					if got := ask(c[0], host, c[1], h, header{"Referer", "http://" + host + "/"}); got != 421 {
						t.Errorf("%s, %s %s at %s: %d", who, c[0], c[1], host, got)
					}
				}
			}
		}
	}
}

// The requests come from an image, frame or form on a foreign page, in browsers that send no
// Sec-Fetch-Site.
func TestGuardStopsCrossSiteRequests(t *testing.T) {
	ask := asker(t, defaultConfig)
	for who, h := range browsers {
		for _, c := range []struct {
			method, path string
			from         header
			want         int
		}{
			{"GET", textPath, header{"Referer", "http://evil.example/"}, 403},
			{"GET", textPath, nil, 403}, // the page suppressed the Referer
			{"GET", "/getlock?lockname=x", nil, 403},
			{"GET", "/releaseLock/x/" + servertest.CanaryKey, nil, 403},
			{"POST", "/v1/locks/x", header{"Origin", "http://evil.example"}, 403},
			{"POST", "/v1/locks/x", header{"Origin", "null"}, 403},
			{"POST", "/v1/locks/x", header{"Origin", "http://10.0.0.5.evil.example:7333"}, 403},
			{"POST", "/v1/locks/x", header{"Origin", "http://10.0.0.5:8080"}, 403},
			{"GET", textPath, header{"Referer", "http://10.0.0.5/wiki"}, 403},
			// The server's own pages and read-only requests are allowed.
			{"GET", textPath, header{"Referer", "http://" + own + "/"}, 200},
			{"POST", "/v1/locks/x", header{"Origin", "http://" + own}, 200},
			{"GET", "/v1/locks", nil, 200},
			{"GET", "/metrics", nil, 200},
			{"GET", "/", header{"Referer", "http://wiki.example/"}, 200},
			// Sec-Fetch-Site takes precedence where it is present.
			{"GET", textPath, header{"Sec-Fetch-Site", "none"}, 200},
			{"GET", textPath, header{"Sec-Fetch-Site", "cross-site", "Referer", "http://" + own + "/"}, 403},
			{"GET", textPath, header{"Sec-Fetch-Site", "same-site", "Referer", "http://" + own + "/"}, 403},
			{"POST", "/v1/locks/x", header{"Sec-Fetch-Site", "same-site"}, 403},
			{"POST", "/v1/locks/x", header{"Sec-Fetch-Site", "same-origin"}, 200},
		} {
			if got := ask(c.method, own, c.path, h, c.from); got != c.want {
				t.Errorf("%s, %s %s with %v: %d, want %d", who, c.method, c.path, c.from, got, c.want)
			}
		}
	}
}

// AllowedHosts restricts only browsers.
func TestAllowedHostOnTheNetwork(t *testing.T) {
	ask := asker(t, func(c *server.Config) { c.AllowedHosts = []string{"Locks.example"} })
	for host, want := range map[string]int{
		"locks.example:7333": 200, "LOCKS.example.": 200, "localhost:7333": 200, "127.0.0.1:7333": 200, own: 200, "n1": 200, "box.local": 200,
		"evil.example:7333": 421, "example": 200, "other.locks.example": 421,
	} {
		for who, h := range programs {
			if got := ask("GET", host, textPath, h); got != 200 {
				t.Errorf("%s at %s: %d", who, host, got)
			}
		}
		page := header{"Referer", "http://" + strings.ToLower(host) + "/"}
		if got := ask("GET", host, textPath, browsers["Firefox"], page); got != want {
			t.Errorf("a browser at %s: %d, want %d", host, got, want)
		}
	}
}

// A page cannot know the API key, and a browser rejects the certificate under a foreign name.
func TestAPIKeyOrTLSAllowsAnyHost(t *testing.T) {
	dir := t.TempDir()
	cert, key := dir+"/cert.pem", dir+"/key.pem"
	servertest.WriteCertificate(t, cert, key, "locks", time.Unix(1000, 0))
	for what, change := range map[string]func(*server.Config){
		"API key":     func(c *server.Config) { c.APIKey, c.AllowedHosts = servertest.CanaryAPIKey, []string{"a.example"} },
		"certificate": func(c *server.Config) { c.TLSCert, c.TLSKey, c.AllowedHosts = cert, key, []string{"a.example"} },

		// As behind a reverse proxy on the same machine.
		"API key on loopback": func(c *server.Config) { c.APIKey, c.Listen = servertest.CanaryAPIKey, "127.0.0.1:7333" },
	} {
		ask := asker(t, change)
		if got := ask("GET", "locks.example", textPath, browsers["Chrome"], header{"Referer", "http://locks.example/", "Authorization", "Bearer " + servertest.CanaryAPIKey}); got != 200 {
			t.Errorf("%s: %d", what, got)
		}
	}
}

// A proxy forwards its client's headers, whichever site they are from.
func TestForwardAuthPassesBrowsers(t *testing.T) {
	ask := asker(t, defaultConfig)
	for who, h := range browsers {
		if got := ask("GET", "app.example.com", "/v1/forward-auth?name=x", h); got == 421 || got == 403 {
			t.Errorf("%s: %d", who, got)
		}
	}
}

func TestHostsOnLoopback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, func(c *server.Config) {
			c.AllowedHosts = []string{"Locks.Example", " b.example", "c.example:7333", "https://d.example/"}
		})
		for host, status := range map[string]int{
			"localhost": 200, "LOCALHOST:80": 200, "a.localhost:1": 200, "127.0.0.1": 200, "127.9.9.9:7": 200, "[::1]:7333": 200, "[::1]": 200,
			"localhost.": 200, "locks.example": 200, "locks.example:7333": 200, "LOCKS.example.": 200,
			"b.example": 200, "c.example": 200, "d.example:7333": 200,
			"evil.example": 421, "evil.example:7333": 421, "localhost.evil.example": 421, "127.0.0.1.nip.io": 421, "192.168.0.1": 421,
			"notlocalhost": 421, "[::2]:80": 421, "127.0.0.1.evil": 421, "0.0.0.0": 421,
		} {
			for _, path := range []string{"/v1/locks", "/status", "/openapi.json", "/metrics"} {
				srv.Want(status, "*", "GET", path, "", "Host", host)
			}
			srv.Want(200, "ok", "GET", "/healthz", "", "Host", host)
			if a := srv.Get("/getLock/a", "Host", host); a.Status != status {
				t.Errorf("text API with %s: %d", host, a.Status)
			}
		}
		if got := srv.Raw("GET /getLock/old HTTP/1.0\r\n\r\n"); !strings.HasPrefix(got, "HTTP/1.0 200") {
			t.Errorf("a client without Host got %q", got)
		}
	})
}
