package httpserver_test

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// header is what a client sends of itself, as pairs.
type header []string

// What programs send to plain HTTP when their user sets nothing.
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

// What browsers send to plain HTTP for an image or a frame, and what a script can make of it that asks its own site.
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
	}
)

// asker returns a function that asks a server which others can reach, and returns the status.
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
		if w.Code == http.StatusConflict { // it has got past the guard; somebody holds the lock
			return http.StatusOK
		}
		return w.Code
	}
}

func asInImage(*server.Config) {}

const (
	seedPath = "/getLock/prod/3600"
	own      = "10.0.0.5:7333"
)

// TestProgramsGetThrough: whatever name a program knows the server by.
func TestProgramsGetThrough(t *testing.T) {
	ask := asker(t, asInImage)
	for who, h := range programs {
		for _, host := range []string{own, "locks", "n1:80", "locks.prod.svc.cluster.local", "doubledutch.prod", "lb-1.eu.example.com", "[2001:db8::1]:7333", "127.0.0.1:7333"} {
			for _, c := range [][2]string{{"GET", seedPath}, {"GET", "/v1/locks"}, {"POST", "/v1/locks/x"}, {"GET", "/metrics"}} {
				if got := ask(c[0], host, c[1], h); got != 200 {
					t.Errorf("%s, %s %s at %s: %d", who, c[0], c[1], host, got)
				}
			}
		}
	}
}

// TestRebinding: a page of evil.example whose name was made to point here.
func TestRebinding(t *testing.T) {
	ask := asker(t, asInImage)
	for _, group := range []map[string]header{browsers, disguised} {
		for who, h := range group {
			for _, host := range []string{"evil.example:7333", "127.0.0.1.nip.io", "localhost.evil.example", "EVIL.example."} {
				for _, c := range [][2]string{{"GET", seedPath}, {"GET", "/v1/locks"}, {"POST", "/v1/locks/x"}, {"GET", "/v1/cluster/backup"}} {
					if got := ask(c[0], host, c[1], h, header{"Referer", "http://" + host + "/"}); got != 421 {
						t.Errorf("%s, %s %s at %s: %d", who, c[0], c[1], host, got)
					}
				}
			}
		}
	}
}

// TestPagesThatNameOurAddress: an image, a frame or a form in a page of another site, by browsers that do not say so.
func TestPagesThatNameOurAddress(t *testing.T) {
	ask := asker(t, asInImage)
	for who, h := range browsers {
		for _, c := range []struct {
			method, path string
			from         header
			want         int
		}{
			{"GET", seedPath, header{"Referer", "http://evil.example/"}, 403},
			{"GET", seedPath, nil, 403}, // the page asked for no Referer
			{"GET", "/getlock?lockname=x", nil, 403},
			{"GET", "/releaseLock/x/" + servertest.CanaryKey, nil, 403},
			{"POST", "/v1/locks/x", header{"Origin", "http://evil.example"}, 403},
			{"POST", "/v1/locks/x", header{"Origin", "null"}, 403},
			{"POST", "/v1/locks/x", header{"Origin", "http://10.0.0.5.evil.example:7333"}, 403},
			{"POST", "/v1/locks/x", header{"Origin", "http://10.0.0.5:8080"}, 403},
			{"GET", seedPath, header{"Referer", "http://10.0.0.5/wiki"}, 403},
			// A page of the server's own, and what changes nothing.
			{"GET", seedPath, header{"Referer", "http://" + own + "/"}, 200},
			{"POST", "/v1/locks/x", header{"Origin", "http://" + own}, 200},
			{"GET", "/v1/locks", nil, 200},
			{"GET", "/metrics", nil, 200},
			{"GET", "/", header{"Referer", "http://wiki.example/"}, 200},
			// Where browsers do say so, that counts.
			{"GET", seedPath, header{"Sec-Fetch-Site", "none"}, 200},
			{"GET", seedPath, header{"Sec-Fetch-Site", "cross-site", "Referer", "http://" + own + "/"}, 403},
			{"GET", seedPath, header{"Sec-Fetch-Site", "same-site", "Referer", "http://" + own + "/"}, 403},
			{"POST", "/v1/locks/x", header{"Sec-Fetch-Site", "same-site"}, 403},
			{"POST", "/v1/locks/x", header{"Sec-Fetch-Site", "same-origin"}, 200},
		} {
			if got := ask(c.method, own, c.path, h, c.from); got != c.want {
				t.Errorf("%s, %s %s with %v: %d, want %d", who, c.method, c.path, c.from, got, c.want)
			}
		}
	}
}

// TestAllowedHostOnTheNetwork: the list is for browsers. Programs get through by every name.
func TestAllowedHostOnTheNetwork(t *testing.T) {
	ask := asker(t, func(c *server.Config) { c.AllowedHosts = []string{"Locks.example"} })
	for host, want := range map[string]int{
		"locks.example:7333": 200, "LOCKS.example.": 200, "localhost:7333": 200, "127.0.0.1:7333": 200, own: 200, "n1": 200, "box.local": 200,
		"evil.example:7333": 421, "example": 200, "other.locks.example": 421,
	} {
		for who, h := range programs {
			if got := ask("GET", host, seedPath, h); got != 200 {
				t.Errorf("%s at %s: %d", who, host, got)
			}
		}
		page := header{"Referer", "http://" + strings.ToLower(host) + "/"}
		if got := ask("GET", host, seedPath, browsers["Firefox"], page); got != want {
			t.Errorf("a browser at %s: %d, want %d", host, got, want)
		}
	}
}

// TestKeysAndCertificatesGuard: no page knows the API key, and no browser accepts the certificate under another name.
func TestKeysAndCertificatesGuard(t *testing.T) {
	dir := t.TempDir()
	cert, key := dir+"/cert.pem", dir+"/key.pem"
	servertest.WriteCertificate(t, cert, key, "locks", time.Unix(1000, 0))
	for what, change := range map[string]func(*server.Config){
		"API key":     func(c *server.Config) { c.APIKey, c.AllowedHosts = servertest.CanaryAPIKey, []string{"a.example"} },
		"certificate": func(c *server.Config) { c.TLSCert, c.TLSKey, c.AllowedHosts = cert, key, []string{"a.example"} },
	} {
		ask := asker(t, change)
		if got := ask("GET", "locks.example", seedPath, browsers["Chrome"], header{"Referer", "http://locks.example/", "Authorization", "Bearer " + servertest.CanaryAPIKey}); got != 200 {
			t.Errorf("%s: %d", what, got)
		}
	}
}

// TestForwardAuthPassesBrowsers: a proxy asks there with the header of its client, whatever site that is at.
func TestForwardAuthPassesBrowsers(t *testing.T) {
	ask := asker(t, asInImage)
	for who, h := range browsers {
		if got := ask("GET", "app.example.com", "/v1/forward-auth?name=x", h); got == 421 || got == 403 {
			t.Errorf("%s: %d", who, got)
		}
	}
}

func TestHostsOnLoopback(t *testing.T) {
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
			t.Errorf("seed with %s: %d", host, a.Status)
		}
	}
	if got := srv.Raw("GET /getLock/old HTTP/1.0\r\n\r\n"); !strings.HasPrefix(got, "HTTP/1.0 200") {
		t.Errorf("a client without Host got %q", got)
	}
}

func TestAnyHostWithKey(t *testing.T) {
	srv := servertest.Start(t, servertest.WithAPIKey)
	srv.Want(200, "*", "GET", "/v1/locks", "", "Host", "locks.example", "Authorization", "Bearer "+servertest.CanaryAPIKey)
}
