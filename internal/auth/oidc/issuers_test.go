package oidc

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

const address = "https://issuer.example/ci"

// world has one issuer, without a network: its clock is that of a bubble.
type world struct {
	t       *testing.T
	file    string
	logs    bytes.Buffer
	names   []jose.JSONWebKey // the keys that the issuer names
	down    bool
	plain   string // how it answers TLS, which it does not speak
	asked   []string
	answers string        // what it answers in place of its keys, if that is not empty
	calls   string        // what the issuer calls itself
	at      string        // where it says that its keys are
	takes   time.Duration // for an answer
}

func newWorld(t *testing.T) *world {
	return &world{t: t, file: filepath.Join(t.TempDir(), "issuers"), calls: address, at: address + "/keys"}
}

// start returns what a server has after its start.
func (w *world) start() *Issuers {
	w.t.Helper()
	s, err := New(Config{File: w.file, Log: slog.New(slog.NewTextHandler(&w.logs, nil))})
	if err != nil {
		w.t.Fatal(err)
	}
	s.transport = func() (http.RoundTripper, error) { return w, nil }
	return s
}

// RoundTrip answers for the issuer.
func (w *world) RoundTrip(r *http.Request) (*http.Response, error) {
	w.asked = append(w.asked, r.URL.String())
	select {
	case <-time.After(w.takes):
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
	if w.down {
		return nil, errors.New("connection refused")
	}
	if w.plain != "" {
		return nil, tls.RecordHeaderError{RecordHeader: [5]byte([]byte(w.plain))}
	}
	var answer any
	switch r.URL.String() {
	case address + "/.well-known/openid-configuration":
		answer = map[string]string{"issuer": w.calls, "jwks_uri": w.at}
	case address + "/keys":
		answer = jose.JSONWebKeySet{Keys: w.names}
		if w.answers != "" {
			answer = jsontext.Value(w.answers)
		}
	default:
		return &http.Response{StatusCode: http.StatusNotFound, Status: "404 Not Found", Body: http.NoBody}, nil
	}
	body, err := json.Marshal(answer)
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(body))}, err
}

// signer makes tokens with one key.
type signer struct {
	id  string
	key crypto.Signer
	alg jose.SignatureAlgorithm
}

func newSigner(t testing.TB, id string) *signer {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return &signer{id, key, jose.ES256}
}

func (s *signer) public() jose.JSONWebKey { return jose.JSONWebKey{Key: s.key.Public(), KeyID: s.id} }

// sign makes a token of usual claims, changed by others. What is nil there is left out.
func (s *signer) sign(t testing.TB, others map[string]any) string {
	t.Helper()
	return sign(t, jose.SigningKey{Algorithm: s.alg, Key: jose.JSONWebKey{Key: s.key, KeyID: s.id}}, others)
}

func sign(t testing.TB, with jose.SigningKey, others map[string]any) string {
	t.Helper()
	signer, err := jose.NewSigner(with, nil)
	if err != nil {
		t.Fatal(err)
	}
	claims := map[string]any{"iss": address, "sub": "repo:a/b", "aud": "doubledutch", "exp": time.Now().Add(10 * time.Minute).Unix()}
	for name, v := range others {
		if claims[name] = v; v == nil {
			delete(claims, name)
		}
	}
	token, err := jwt.Signed(signer).Claims(claims).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func trusted(issuer string) bool { return issuer == address }

// says checks what becomes of a token; "": it is good.
func says(t *testing.T, s *Issuers, token, want string) {
	t.Helper()
	got, err := s.Verify(token, trusted)
	switch {
	case err == nil && want == "" && got.Subject == "repo:a/b":
	case err == nil || want == "" || !strings.Contains(err.Error(), want):
		t.Errorf("%v, expected %q", err, want)
	case strings.Contains(err.Error(), token):
		t.Errorf("the token is in %v", err)
	}
}

func TestVerify(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, good := newWorld(t), newSigner(t, "1")
		rsaKey, err := rsa.GenerateKey(rand.Reader, 2048)
		if err != nil {
			t.Fatal(err)
		}
		old := &signer{"2", rsaKey, jose.RS256}
		w.names = []jose.JSONWebKey{good.public(), old.public(), {Key: []byte("a secret that the issuer tells all"), KeyID: "3"}}
		s := w.start()
		now := time.Now()
		with := func(name string, v any) string { return good.sign(t, map[string]any{name: v}) }
		for _, c := range []struct{ what, token, want string }{
			{"another issuer", with("iss", "https://evil.example"), `its issuer is "https://evil.example"`},
			{"no issuer", with("iss", nil), "does not trust"},
			{"expired", with("exp", now.Unix()), "it expired at "},
			{"for ever", with("exp", nil), "never expires"},
			{"too early", with("nbf", now.Add(2*time.Minute).Unix()), "not valid before"},
			{"nonsense", "a.b.c", "no JWT"},
			{"no claims", "eyJhbGciOiJFUzI1NiJ9.W10.AAAA", "cannot be read"},
			{"huge", strings.Repeat("a", maxToken) + ".b.c", "no JWT"},
			{"algorithm none", "eyJhbGciOiJub25lIn0." + strings.Split(with("x", 1), ".")[1] + ".", `the algorithm "none"`},
			{"a secret", sign(t, jose.SigningKey{Algorithm: jose.HS256, Key: jose.JSONWebKey{Key: []byte("a secret that the issuer tells all"), KeyID: "3"}}, nil), `the algorithm "HS256"`},
		} {
			t.Log(c.what)
			says(t, s, c.token, c.want)
		}
		if len(w.asked) != 0 {
			t.Errorf("asked %s for tokens that cannot be good", w.asked)
		}
		says(t, s, good.sign(t, nil), "")
		says(t, s, old.sign(t, nil), "")
		says(t, s, with("nbf", now.Add(time.Second).Unix()), "")
		says(t, s, newSigner(t, "1").sign(t, nil), "signature is wrong")
		says(t, s, newSigner(t, "2").sign(t, nil), "signature is wrong")
		says(t, s, newSigner(t, "").sign(t, nil), "does not know the key")
		says(t, s, (&signer{"", good.key, good.alg}).sign(t, nil), "")
		forged := strings.Split(good.sign(t, nil), ".")
		forged[1] = strings.Split(with("sub", "admin"), ".")[1]
		says(t, s, strings.Join(forged, "."), "signature is wrong")
		if len(w.asked) != 2 {
			t.Errorf("asked %s, expected one question", w.asked)
		}
	})
}

// TestKeysChange: a new key is found, and forged ones do not have the issuer asked again and again.
func TestKeysChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, first, second := newWorld(t), newSigner(t, "1"), newSigner(t, "2")
		w.names = []jose.JSONWebKey{first.public()}
		s := w.start()
		says(t, s, first.sign(t, nil), "")
		w.names = []jose.JSONWebKey{second.public()}
		for range 10 {
			says(t, s, second.sign(t, nil), "does not know the key")
		}
		time.Sleep(askAgain)
		says(t, s, second.sign(t, nil), "")
		if len(w.asked) != 4 {
			t.Errorf("asked %s, expected two questions", w.asked)
		}
		says(t, s, first.sign(t, nil), "does not know the key")

		// What is withdrawn without a new key does not count for long either.
		w.names = []jose.JSONWebKey{first.public()}
		time.Sleep(keysFresh + 1)
		says(t, s, second.sign(t, nil), "does not know the key")
		w.names = []jose.JSONWebKey{second.public()}
		says(t, w.start(), first.sign(t, nil), "does not know the key")
	})
}

// TestKeyIsReplacedUnderItsName: the new one is found, also after a restart, and what the old one has signed ends.
func TestKeyIsReplacedUnderItsName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, first, second, third := newWorld(t), newSigner(t, "1"), newSigner(t, "1"), newSigner(t, "1")
		w.names = []jose.JSONWebKey{first.public()}
		s := w.start()
		token, err := s.Verify(first.sign(t, nil), trusted)
		if err != nil || !token.Stands() {
			t.Fatal(err, "it does not stand")
		}
		w.names = []jose.JSONWebKey{second.public()}
		for range 10 {
			says(t, s, second.sign(t, nil), "signature is wrong")
		}
		if time.Sleep(askAgain); !token.Stands() {
			t.Error("the server knows more than it was told")
		}
		says(t, s, second.sign(t, nil), "")
		says(t, s, first.sign(t, nil), "signature is wrong")
		if token.Stands() {
			t.Error("a token of a withdrawn key stands")
		}
		w.names = []jose.JSONWebKey{third.public()}
		says(t, w.start(), third.sign(t, nil), "")
		if len(w.asked) != 6 {
			t.Errorf("asked %s, expected three questions", w.asked)
		}
	})
}

// TestWithdrawnWithoutAnother: whoever uses a token of the key has it asked for.
func TestWithdrawnWithoutAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, one, other := newWorld(t), newSigner(t, "1"), newSigner(t, "2")
		w.names = []jose.JSONWebKey{one.public(), other.public()}
		s := w.start()
		token, err := s.Verify(one.sign(t, nil), trusted)
		if err != nil {
			t.Fatal(err)
		}
		w.names = w.names[1:]
		time.Sleep(keysFresh + 1)
		_ = token.Stands()
		synctest.Wait()
		if token.Stands() {
			t.Error("it stands")
		}
	})
}

// TestAllKeysWithdrawn: an issuer that answers without a key has withdrawn all that it had, also for a server that starts later. One that answers
// something else has said nothing.
func TestAllKeysWithdrawn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, one, next := newWorld(t), newSigner(t, "1"), newSigner(t, "2")
		w.names = []jose.JSONWebKey{one.public()}
		s := w.start()
		token, err := s.Verify(one.sign(t, nil), trusted)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(keysFresh + 1)
		w.answers = `{"error": "try later"}`
		says(t, s, next.sign(t, nil), "no set of keys")
		if says(t, s, one.sign(t, nil), ""); !token.Stands() {
			t.Error("it does not stand, and nobody has withdrawn its key")
		}
		time.Sleep(askAgain)
		w.answers = `{"keys": []}`
		says(t, s, next.sign(t, nil), "names no keys")
		if says(t, s, one.sign(t, nil), "names no keys"); token.Stands() {
			t.Error("it stands")
		}
		w.down = true
		says(t, w.start(), one.sign(t, nil), ErrUnreachable.Error())
		time.Sleep(askAgain)
		w.down, w.answers, w.names = false, "", []jose.JSONWebKey{next.public()}
		says(t, s, next.sign(t, nil), "")
	})
}

// TestUnfitKeys: weak ones, and those that their issuer uses otherwise. Their number is no matter.
func TestUnfitKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, last := newWorld(t), newSigner(t, "last")
		for range 2 * maxTried {
			w.names = append(w.names, newSigner(t, "other").public())
		}
		rsaSigner := func(id string, bits int, alg jose.SignatureAlgorithm, marked string) *signer {
			key, err := rsa.GenerateKey(rand.Reader, bits)
			if err != nil {
				t.Fatal(err)
			}
			w.names = append(w.names, jose.JSONWebKey{Key: key.Public(), KeyID: id, Algorithm: marked})
			return &signer{id, key, alg}
		}
		short := rsaSigner("short", 1024, jose.RS256, "RS256")
		marked := rsaSigner("marked", 2048, jose.PS256, "RS256")
		good := rsaSigner("good", 2048, jose.PS256, "PS256")
		w.names = append(w.names, last.public())
		s := w.start()
		says(t, s, short.sign(t, nil), "does not know the key")
		says(t, s, marked.sign(t, nil), "for another algorithm")
		says(t, s, good.sign(t, nil), "")
		says(t, s, last.sign(t, nil), "")
	})
}

// TestIssuerIsDown: what it has said still counts, also after a restart.
func TestIssuerIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, known, late := newWorld(t), newSigner(t, "1"), newSigner(t, "2")
		w.names = []jose.JSONWebKey{known.public()}
		w.down = true
		s := w.start()
		says(t, s, known.sign(t, nil), ErrUnreachable.Error())
		w.down = false
		says(t, s, known.sign(t, nil), ErrUnreachable.Error())
		time.Sleep(askAgain)
		says(t, s, known.sign(t, nil), "")

		w.down = true
		for range 2 {
			time.Sleep(2 * keysFresh)
			says(t, s, known.sign(t, nil), "")
			says(t, s, late.sign(t, nil), ErrUnreachable.Error())
			s = w.start()
		}
		info, err := os.Stat(w.file)
		if err != nil || info.Mode() != 0o600 {
			t.Errorf("%v, %v", info.Mode(), err)
		}
		if err := os.WriteFile(w.file, []byte(`{"x":{}`), 0o600); err != nil {
			t.Fatal(err)
		}
		says(t, w.start(), known.sign(t, nil), ErrUnreachable.Error())
		if n := strings.Count(w.logs.String(), "does not answer with its keys"); n != 4 {
			t.Errorf("%d complaints, expected one for each start and outage:\n%s", n, &w.logs)
		}
	})
}

// TestSlowIssuer: it costs nobody more than the time-out, and those whose keys are known nothing.
func TestSlowIssuer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, known, late := newWorld(t), newSigner(t, "1"), newSigner(t, "2")
		w.names = []jose.JSONWebKey{known.public()}
		s := w.start()
		says(t, s, known.sign(t, nil), "")
		time.Sleep(askAgain)
		w.takes = time.Hour
		start := time.Now()
		waits := make(chan time.Duration)
		for range 3 {
			go func() {
				says(t, s, late.sign(t, nil), ErrUnreachable.Error())
				waits <- time.Since(start)
			}()
		}
		synctest.Wait()
		says(t, s, known.sign(t, nil), "")
		if took := time.Since(start); took != 0 {
			t.Errorf("a known key took %v", took)
		}
		for range 3 {
			if took := <-waits; took != askTimeout {
				t.Errorf("an unknown key took %v", took)
			}
		}
		if len(w.asked) != 3 {
			t.Errorf("asked %s, expected two questions", w.asked)
		}
		time.Sleep(keysFresh)
		start = time.Now()
		if says(t, s, known.sign(t, nil), ""); time.Since(start) != askSoon {
			t.Errorf("an old key took %v", time.Since(start))
		}
		time.Sleep(askTimeout) // for the question to end
	})
}

// TestOddIssuers: one that is somebody else, or whose keys anybody could send.
func TestOddIssuers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for reason, change := range map[string]func(w *world){
			"it calls itself":    func(w *world) { w.calls = address + "/" },
			"does not begin":     func(w *world) { w.at = "http://127.0.0.1/keys" },
			"answers 404":        func(w *world) { w.at = address + "/nowhere" },
			"names no keys":      func(w *world) { w.names = nil },
			"speaks no TLS":      func(w *world) { w.plain = "HTTP/" },
			"no TLS":             func(w *world) { w.plain = "<!DOC" },
			"connection refused": func(w *world) { w.down = true },
		} {
			w, good := newWorld(t), newSigner(t, "1")
			w.names = []jose.JSONWebKey{good.public()}
			change(w)
			if !strings.Contains(reason, "refused") { // a person has to correct something, so that the client is told what
				says(t, w.start(), good.sign(t, nil), reason)
			} else if _, err := w.start().Verify(good.sign(t, nil), trusted); !errors.Is(err, ErrUnreachable) {
				t.Error(err)
			}
			if !strings.Contains(w.logs.String(), reason) {
				t.Errorf("%s is not in the log:\n%s", reason, &w.logs)
			}
		}
	})
	for address, good := range map[string]bool{
		"https://a.example": true, "https://a.example/b/": true, "http://localhost:1": true, "http://127.0.0.1": true, "http://[::1]:1": true,
		"http://a.example": false, "a.example": false, "": false, "https://": false, "https://u:p@a.example": false, "https://a.example?x": false,
		"file:///etc/passwd": false, "http://localhost.evil.example": false,
	} {
		if err := CheckIssuer(address); (err == nil) != good {
			t.Errorf("%q: %v", address, err)
		}
	}
}

func TestClaims(t *testing.T) {
	token, err := read(newSigner(t, "1").sign(t, map[string]any{
		"ref": "refs/heads/main", "number": int64(9007199254740993), "protected": true, "groups": []any{"a", "b", 3, []any{"deep"}}, "null": []any{nil},
		"https://x.example/roles": "admin", "kubernetes.io": map[string]any{"namespace": "ci", "serviceaccount": map[string]any{"name": "runner"}},
	}))
	if err != nil {
		t.Fatal(err)
	}
	for claim, want := range map[string]bool{
		"ref=refs/heads/main": true, "ref=refs/heads/*": true, "ref=*": true, "ref=refs/heads": false, "ref=refs/heads/main*": true, "ref=REFS/*": false,
		"ref=": false, "ref=x|refs/*": true, "number=9007199254740993": true, "number=9007199254740992": false, "protected=true": true,
		"groups=b": true, "groups=3": true, "groups=deep": false, "groups=a,b": false, "none=*": false, "null=*": false, "kubernetes.io=*": false,
		"https://x.example/roles=admin": true, "kubernetes.io/namespace=ci": true, "kubernetes.io/serviceaccount/name=runner": true,
		"kubernetes.io/serviceaccount/name/x=*": false, "/=*": false, "aud=doubledutch": true, "sub=repo:a/*": true,
	} {
		name, values, _ := strings.Cut(claim, "=")
		if token.Says(name, strings.Split(values, "|")) != want {
			t.Errorf("%s: %v", claim, !want)
		}
	}
	if got := token.Claim("groups") + token.Claim("none"); got != `"a, b, 3"missing` {
		t.Error(got)
	}
}

// FuzzClaims: whatever an issuer signs, and whatever comes instead of a token, can be read or refused.
func FuzzClaims(f *testing.F) {
	f.Add(`{"iss":"x","exp":1,"a":{"b":["c"]}}`, "a/b")
	f.Add(`{"exp":1e300}`, "/")
	f.Add(`[]`, "")
	good := newSigner(f, "1")
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: good.alg, Key: good.key}, nil)
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, payload, claim string) {
		_, _ = read(payload)
		signed, err := signer.Sign([]byte(payload))
		if err != nil {
			t.Skip()
		}
		text, err := signed.CompactSerialize()
		if err != nil {
			t.Skip()
		}
		token, err := read(text)
		if err != nil {
			return
		}
		if token.Says(claim, []string{"*"}) != (len(token.texts(claim)) > 0) {
			t.Errorf("%q in %s", claim, payload)
		}
		_ = token.Claim(claim)
	})
}
