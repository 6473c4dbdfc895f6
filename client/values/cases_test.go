package values

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"
)

// testCase is one case of a table in test/cases.
type testCase struct {
	Input    string
	Hex      string // the input, if it is not valid UTF-8
	File     string // file content, to be encoded in Encoding
	Encoding string
	Server   string
	Env      map[string]string
	Want     json.RawMessage
	Refused  string
}

// table returns the cases of a table, and decodes its other fields into more.
func table(t *testing.T, name string, more any) []testCase {
	t.Helper()
	dir := filepath.Join("..", "..", "test", "cases")
	if _, err := os.Stat(dir); err != nil {
		t.Skip("this test needs the complete DoubleDutch repository")
	}
	data, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	var file struct{ Cases []testCase }
	if err := errors.Join(json.Unmarshal(data, &file), json.Unmarshal(data, more)); err != nil {
		t.Fatal(err)
	}
	for i, c := range file.Cases {
		if (c.Want == nil) == (c.Refused == "") {
			t.Fatalf("case %d of %s must have exactly one of want and refused", i+1, name)
		}
		if c.Hex != "" {
			b, err := hex.DecodeString(c.Hex)
			if err != nil {
				t.Fatal(err)
			}
			file.Cases[i].Input = string(b)
		}
	}
	if len(file.Cases) < 10 {
		t.Fatalf("%s has %d cases", name, len(file.Cases))
	}
	return file.Cases
}

// check compares a parser's result with the expectation of its case.
func check[T any](t *testing.T, c testCase, got T, err error) {
	t.Helper()
	input := c.Input + c.File
	if c.Refused != "" {
		if err == nil {
			t.Errorf("%.100q: got %+v, want an error (%s)", input, got, c.Refused)
		} else if strings.ContainsAny(err.Error(), "\n\r") {
			t.Errorf("%.100q: the message has several lines: %q", input, err)
		}
		return
	}
	var want T
	if jsonErr := json.Unmarshal(c.Want, &want); jsonErr != nil {
		t.Fatal(jsonErr)
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%.100q: got %+v, %v; want %+v", input, got, err, want)
	}
}

func TestServers(t *testing.T) {
	for _, c := range table(t, "addresses.json", &struct{}{}) {
		got, err := Servers(c.Input)
		check(t, c, got, err)
		if err != nil && strings.Contains(err.Error(), "hunter2") {
			t.Errorf("the message contains a secret: %v", err)
		}
		for _, server := range got { // parsing is idempotent
			again, err := Servers(server)
			if err != nil || len(again) != 1 || again[0] != server {
				t.Errorf("%q became %q, %v", server, again, err)
			}
		}
	}
}

func TestAddressWithoutSchemeGetsTheRemedy(t *testing.T) {
	const want = "it must start with https://, or with http:// for a server without TLS"
	if _, err := Servers("locks.example:7333"); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error that says %q", err, want)
	}
}

func TestAPIKey(t *testing.T) {
	for _, c := range table(t, "keys.json", &struct{}{}) {
		got, err := APIKey(c.Input)
		check(t, c, got, err)
		if err != nil && c.Input != "" && strings.Contains(err.Error(), c.Input) {
			t.Errorf("the message contains the key: %v", err)
		}
		// The same key in a file gives the same result.
		path := filepath.Join(t.TempDir(), "key")
		if err := os.WriteFile(path, []byte(c.Input), 0o600); err != nil {
			t.Fatal(err)
		}
		fromFile, err := ReadAPIKey(path)
		if fromFile != got || (err == nil) != (got != "") {
			t.Errorf("%.100q in a file: %q, %v", c.Input, fromFile, err)
		}
	}
}

func TestNames(t *testing.T) {
	for _, c := range table(t, "names.json", &struct{}{}) {
		check(t, c, c.Input, CheckName(c.Input))
	}
}

// encode returns text in the given encoding.
func encode(t *testing.T, text, encoding string) []byte {
	t.Helper()
	var b []byte
	switch encoding {
	case "":
		return []byte(text)
	case "latin-1":
		for _, r := range text {
			b = append(b, byte(r))
		}
	case "utf-16le", "utf-16be":
		order := map[string]binary.AppendByteOrder{"utf-16le": binary.LittleEndian, "utf-16be": binary.BigEndian}[encoding]
		for _, unit := range utf16.Encode([]rune(text)) {
			b = order.AppendUint16(b, unit)
		}
	case "utf-32le":
		for _, r := range text {
			b = binary.LittleEndian.AppendUint32(b, uint32(r))
		}
	default:
		t.Fatalf("unknown encoding %s", encoding)
	}
	return b
}

func TestText(t *testing.T) {
	for _, c := range table(t, "files.json", &struct{}{}) {
		got, err := Text(encode(t, c.File, c.Encoding))
		check(t, c, got, err)
	}
}

func TestCertificates(t *testing.T) {
	var more struct {
		One, Two  string
		Irregular []string
		SHA256    map[string]string `json:"sha256"`
	}
	cases := table(t, "certificates.json", &more)
	var fill []string
	for name, pem := range map[string]string{"one": more.One, "two": more.Two} {
		bare := strings.TrimSuffix(pem, "\n")
		fill = append(fill,
			"{"+name+"}", pem, "{"+name+":crlf}", strings.ReplaceAll(pem, "\n", "\r\n"), "{"+name+":cr}", strings.ReplaceAll(pem, "\n", "\r"),
			"{"+name+":bare}", bare, "{"+name+":indented}", "  "+strings.ReplaceAll(bare, "\n", "\n  ")+"\n",
			"{"+name+":flat}", strings.ReplaceAll(bare, "\n", " "), "{"+name+":cut}", pem[:len(pem)-100])
	}
	read := func(file, encoding string) (got []string, _ error) {
		certificates, err := Certificates(encode(t, strings.NewReplacer(fill...).Replace(file), encoding))
		for _, certificate := range certificates {
			sum := sha256.Sum256(certificate.Raw)
			for name, want := range more.SHA256 {
				if hex.EncodeToString(sum[:]) == want {
					got = append(got, name)
				}
			}
		}
		return got, err
	}

	for _, c := range cases {
		got, err := read(c.File, c.Encoding)
		check(t, c, got, err)
	}
	for _, file := range more.Irregular {
		if got, err := read(file, ""); err == nil && !slices.Equal(got, []string{"one", "two"}) {
			t.Errorf("%q: got %q, want both certificates or an error", file, got)
		}
	}
}

// The other clients imitate Go's standard library, so this test validates the shared cases, and not the
// Go client. The library reads the proxy variables once per process, so each case has a process of its own.
func TestProxies(t *testing.T) {
	if server := os.Getenv("PROXY_FOR"); server != "" {
		r, err := http.NewRequest(http.MethodGet, server, http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		proxy, err := http.ProxyFromEnvironment(r)
		if err != nil {
			t.Fatal(err)
		}
		text := "null"
		if proxy != nil {
			text = `"` + proxy.String() + `"`
		}
		_, _ = os.Stdout.WriteString("proxy " + text + "\n")
		return
	}
	for _, c := range table(t, "proxies.json", &struct{}{}) {
		cmd := exec.Command(os.Args[0], "-test.run=^TestProxies$")
		// otherwise each process lingers for a second under the race detector
		cmd.Env = []string{"PROXY_FOR=" + c.Server, "GORACE=atexit_sleep_ms=0"}
		for name, value := range c.Env {
			cmd.Env = append(cmd.Env, name+"="+value)
		}
		out, err := cmd.Output()
		if err != nil || !bytes.Contains(out, append([]byte("proxy "), c.Want...)) {
			t.Errorf("%s with %v: %s%v; want %s", c.Server, c.Env, out, err, c.Want)
		}
	}
}

func FuzzServers(f *testing.F) {
	f.Add("http://a:1, [::1]")
	f.Add("\"https://b/c%20d\"")
	f.Fuzz(func(t *testing.T, text string) {
		got, err := Servers(text)
		if err != nil {
			return
		}
		for _, server := range got {
			if again, err := Servers(server); err != nil || len(again) != 1 || again[0] != server {
				t.Errorf("%q became %q, and then %q, %v", text, server, again, err)
			}
			if _, err := http.NewRequest(http.MethodGet, server+"/v1/locks", http.NoBody); err != nil {
				t.Errorf("%q: %v", text, err)
			}
		}
	})
}
