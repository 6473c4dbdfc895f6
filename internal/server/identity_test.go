package server

import (
	"bufio"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"log/slog"
	"math/big"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/auth/oidc/issuertest"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// change has a command about accesses applied.
func (d *door) change(c *command.Command) {
	d.t.Helper()
	if out, err := d.backend.Propose(d.t.Context(), c); err != nil || out.Code != locktable.Done {
		d.t.Fatalf("%v, %v", out.Code, err)
	}
}

func (d *door) admit(a *command.AccessToken) {
	d.t.Helper()
	d.change(command.FromPutAccessToken(&command.PutAccessToken{AccessToken: a}))
}

func (d *door) expel(name string) {
	d.t.Helper()
	d.change(command.FromRemoveAccessToken(&command.RemoveAccessToken{Name: name}))
}

func from(i *issuertest.Issuer, name, claim, value string, rights ...string) *command.AccessToken {
	return &command.AccessToken{Name: name, Rights: rights, Issuer: i.URL, Claims: []*command.Claimed{{Name: claim, Values: []string{value}}}}
}

func TestTokensOfIssuers(t *testing.T) {
	issuer, stranger := issuertest.New(t), issuertest.New(t)
	d := openDoor(t, func(c *Config) { c.APIKey, c.IssuerCA = plantedAPIKey, issuer.CA })
	bearer := func(claims map[string]any) []string {
		return []string{"Authorization", "Bearer " + issuer.Sign(t, claims)}
	}
	web := map[string]any{"repository": "acme/web", "sub": "repo:acme/web\x1fforged"}
	d.want(401, "*", "GET", "/getLock/web-1", "", bearer(web)...)
	d.admit(from(issuer, "b-all", "repository", "acme/*", "lock:all-*"))
	d.admit(from(issuer, "a-web", "repository", "acme/web", "lock:web-*"))

	d.want(200, "*", "GET", "/getLock/web-1", "", bearer(web)...)
	d.want(403, "*", "GET", "/getLock/all-1", "", bearer(web)...) // the first by name counts
	d.want(200, "*", "GET", "/getLock/all-1", "", bearer(map[string]any{"repository": "acme/app"})...)
	d.until("the identity of the holder", func(tb *locktable.Table) bool {
		l, _ := tb.Lock("web-1", 1)
		return len(l.Holders) == 1 && l.Holders[0].Owner == locktable.Verified("a-web repo:acme/web\uFFFDforged", "")
	})
	good := issuer.Sign(t, web)
	d.want(200, "*", "GET", "/getLock/web-2?auth="+url.QueryEscape(good), "")
	d.want(200, "*", "LOCK", "/terraform/web-3", `{"ID":"1"}`, "Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte("ci:"+good)))

	for says, claims := range map[string]map[string]any{
		`its audience is \"other\", not \"doubledutch\"`:     {"repository": "acme/web", "aud": "other"},
		`its claim repository is \"evil/web\"`:               {"repository": "evil/web"},
		`its claim repository is missing`:                    {},
		`it expired at`:                                      {"repository": "acme/web", "exp": time.Now().Unix() - 1},
		`its issuer is \"https://evil.example\", which this`: {"iss": "https://evil.example"},
	} {
		if a := d.get("/v1/locks?prefix=none", bearer(claims)...); a.status != 401 || !strings.Contains(a.body, says) {
			t.Errorf("%s: %d %s", says, a.status, a.body)
		}
	}
	branch := from(issuer, "c-web-main", "repository", "acme/web", "lock:web-*")
	branch.Audience, branch.Claims = "deploy", append(branch.Claims, &command.Claimed{Name: "ref", Values: []string{"refs/heads/main"}})
	d.admit(branch)
	for says, claims := range map[string]map[string]any{
		`refused: its claim ref is \"refs/heads/dev\", which is not let in.`: {"repository": "acme/web", "ref": "refs/heads/dev", "aud": "deploy"},
		`its audience is \"x\", not \"deploy\".`:                             {"repository": "acme/web", "ref": "refs/heads/main", "aud": "x"},
	} {
		if a := d.get("/v1/locks?prefix=none", bearer(claims)...); a.status != 401 || !strings.Contains(a.body, says) {
			t.Errorf("%s: %d %s", says, a.status, a.body)
		}
	}
	app := from(issuer, "d-app", "repository", "acme2/app", "lock:app-*")
	app.Audience = "app"
	d.admit(app)
	// Neither the branch nor the repository is wrong: others want another.
	if a := d.get("/v1/locks?prefix=none", bearer(map[string]any{"repository": "acme2/app", "ref": "refs/heads/dev"})...); !strings.Contains(a.body, `refused: its audience is \"doubledutch\", not \"app\".`) {
		t.Errorf("%d %s", a.status, a.body)
	}
	d.expel("d-app")
	d.expel("c-web-main")
	d.admit(from(stranger, "c-down", "sub", "*", "lock:*"))
	stranger.Close()
	if a := d.get("/v1/locks?prefix=none", "Authorization", "Bearer "+stranger.Sign(t, map[string]any{"sub": "x"})); a.status != 503 || !strings.Contains(a.body, "cannot be reached") {
		t.Errorf("%d %s", a.status, a.body)
	}

	issuer.Close()
	d.want(200, "*", "GET", "/getLock/web-4", "", bearer(web)...)
	d.want(200, "*", "GET", "/getLock/web-5", "", "Authorization", "Bearer "+good)
	d.expel("a-web")
	d.want(403, "*", "GET", "/getLock/web-6", "", "Authorization", "Bearer "+good) // it is one of b-all now
	d.expel("b-all")
	d.want(401, "*", "GET", "/getLock/web-6", "", "Authorization", "Bearer "+good)
}

// authority signs client certificates.
type authority struct {
	t    *testing.T
	file string
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newAuthority(t *testing.T, file string, modified time.Time) *authority {
	t.Helper()
	a := &authority{t: t, file: file}
	made := a.sign(&x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign, Subject: pkix.Name{CommonName: "ca"}})
	a.key, _ = made.PrivateKey.(*ecdsa.PrivateKey)
	a.cert = made.Leaf
	writeFile(t, file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.cert.Raw}), modified)
	return a
}

// sign makes a certificate, which is signed by itself as long as there is no other.
func (a *authority) sign(c *x509.Certificate) tls.Certificate {
	a.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		a.t.Fatal(err)
	}
	c.SerialNumber, c.NotBefore, c.NotAfter = big.NewInt(1), time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	parent, signer := a.cert, a.key
	if parent == nil {
		parent, signer = c, key
	}
	der, err := x509.CreateCertificate(rand.Reader, c, parent, key.Public(), signer)
	if err != nil {
		a.t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		a.t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
}

func (a *authority) client(c *x509.Certificate) tls.Certificate {
	c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	return a.sign(c)
}

func TestClientCertificates(t *testing.T) {
	file := filepath.Join(t.TempDir(), "clients.pem")
	ca := newAuthority(t, file, time.Unix(1000, 0))
	d, _, _ := openTLS(t, withPort(false), func(c *Config) { c.APIKey, c.TLSClientCA = plantedAPIKey, file })
	for name, title := range map[string]string{"dns": "worker.example", "uri": "spiffe://example/ns/ci", "mail": "ann@example.org", "cn": "worker 7"} {
		d.admit(&command.AccessToken{Name: name, Rights: []string{"lock:" + name + "-*"}, Certificate: title})
	}
	spiffe, err := url.Parse("spiffe://example/ns/ci")
	if err != nil {
		t.Fatal(err)
	}
	certificates := map[string]tls.Certificate{
		"dns": ca.client(&x509.Certificate{DNSNames: []string{"other.example", "worker.example"}}), "uri": ca.client(&x509.Certificate{URIs: []*url.URL{spiffe}}),
		"mail": ca.client(&x509.Certificate{EmailAddresses: []string{"ann@example.org"}}), "cn": ca.client(&x509.Certificate{Subject: pkix.Name{CommonName: "worker 7"}}),
	}
	show := func(h2 bool, c ...tls.Certificate) {
		d.check.base.CloseIdleConnections()
		d.overTLS(h2)
		d.check.base.TLSClientConfig.Certificates = c
	}
	for _, h2 := range []bool{false, true} {
		for name, c := range certificates {
			show(h2, c)
			d.want(200, "*", "GET", choose2(h2, "/getLock/"+name+"-2", "/getLock/"+name+"-1"), "")
			d.want(403, "*", "GET", "/getLock/other", "")
			d.want(401, "*", "GET", "/getLock/"+name+"-3", "", "Authorization", "Bearer wrong")
			d.want(200, "*", "GET", choose2(h2, "/getLock/x2-"+name, "/getLock/x1-"+name), "", "Authorization", "Bearer "+plantedAPIKey)
		}
		// A browser shows the certificate for the pages of others, too.
		show(h2, certificates["dns"])
		for _, from := range [][]string{{"Sec-Fetch-Site", "same-site"}, {"Origin", "https://127.0.0.1:1"}} {
			d.want(403, "*", "POST", "/v1/locks/dns-page", "", from...)
		}
		show(h2, ca.client(&x509.Certificate{DNSNames: []string{"nobody.example"}}))
		if a := d.get("/v1/locks?prefix=none"); a.status != 401 || !strings.Contains(a.body, "nobody.example") {
			t.Errorf("%d %s", a.status, a.body)
		}
		show(h2)
		d.want(401, "*", "GET", "/getLock/dns-3", "")
		d.want(200, "*", "GET", "/v1/locks?prefix=none", "", "Authorization", "Bearer "+plantedAPIKey)
	}

	// A client of another protocol, whose access ends while it is connected.
	conn := d.dialPort()
	secure := tls.Client(conn, &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{certificates["dns"]}})
	hears(t, secure, "dns-port", "ok")
	hears(t, secure, "uri-port", string(apierr.CodeForbidden))
	d.expel("dns")
	hears(t, secure, "dns-port2", string(apierr.CodeUnauthorized))
	hears(t, tls.Client(d.dialPort(), &tls.Config{InsecureSkipVerify: true}), "dns-port", string(apierr.CodeUnauthorized))

	// Another authority takes over: certificates of the old one do not count any more, not even in sessions that are resumed.
	resumed := &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{certificates["uri"]}, ClientSessionCache: tls.NewLRUClientSessionCache(1), NextProtos: []string{"http/1.1"}}
	if got := overResumed(t, d.addr, resumed); !strings.HasPrefix(got, "HTTP/1.1 200") {
		t.Errorf("%q", got)
	}
	other := newAuthority(t, file, time.Unix(2000, 0))
	if err := d.server.ReloadCertificate(); err != nil {
		t.Fatal(err)
	}
	if got := overResumed(t, d.addr, resumed); strings.HasPrefix(got, "HTTP/1.1 200") {
		t.Errorf("%q", got)
	}
	for _, h2 := range []bool{false, true} {
		show(h2, other.client(&x509.Certificate{URIs: []*url.URL{spiffe}}))
		d.want(200, "*", "GET", "/v1/locks?prefix=none", "")
		if r, err := d.client.Get(d.url + "/healthz"); err != nil || (r.ProtoMajor == 2) != h2 {
			t.Errorf("HTTP/2 %v: %v, %v", h2, r, err)
		}
	}
	forged := newAuthority(t, filepath.Join(t.TempDir(), "forged.pem"), time.Unix(1000, 0)).client(&x509.Certificate{URIs: []*url.URL{spiffe}})
	show(false)
	d.check.base.TLSClientConfig.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &forged, nil }
	if r, err := d.client.Get(d.url + "/healthz"); err == nil {
		t.Errorf("a forged certificate got %s", r.Status)
	}
}

// overResumed asks for the locks over a connection of its own.
func overResumed(t *testing.T, addr string, config *tls.Config) string {
	t.Helper()
	c, err := tls.Dial("tcp", addr, config)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = c.Close() }()
	_ = c.SetDeadline(time.Now().Add(patience))
	say(t, c, "GET /v1/locks?prefix=none HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
	r, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return err.Error()
	}
	defer r.Body.Close()
	return r.Proto + " " + r.Status
}

func choose2(yes bool, a, b string) string {
	if yes {
		return a
	}
	return b
}

func TestClientCertificatesNeedTLS(t *testing.T) {
	if _, err := New(Config{Backend: &spy{}, Logger: slog.New(slog.DiscardHandler), TLSClientCA: "x"}); err == nil || !strings.Contains(err.Error(), "--tls-client-ca needs") {
		t.Error(err)
	}
}
