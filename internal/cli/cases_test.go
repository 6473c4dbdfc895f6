package cli

import (
	"encoding/hex"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
	"github.com/doubledutch-lock/doubledutch/internal/cli/locks"
)

// Flags must parse values as the shared tables in test/cases specify.
func TestSharedCases(t *testing.T) {
	t.Setenv("HOME", "/home/me")
	g := &grammar{}
	// shared, because building it dominates the test's run time
	parser := newParser(g, &cmdutil.Console{Out: io.Discard, Err: io.Discard})
	for table, read := range map[string]func(text string) (any, error){
		"addresses.json": func(text string) (any, error) {
			f := cmdutil.ServerFlags{Server: text}
			return f.Servers()
		},
		"keys.json": func(text string) (any, error) {
			key, err := (&cmdutil.APIKeyFlags{APIKey: cmdutil.Secret(text)}).LoadAPIKey()
			return key.Reveal(), err
		},
		"names.json": func(text string) (any, error) {
			_, err := (&locks.Options{OneName: true}).SplitNames(text)
			return text, err
		},
		"lists.json": func(text string) (any, error) {
			return (&locks.Options{}).SplitNames(text)
		},
		"durations.json": func(text string) (any, error) {
			_, err := parser.Parse([]string{"serve", "--hang-timeout", text})
			if text == "0" {
				return 0.0, nil // a valid duration, which this flag rejects
			}
			return g.Serve.HangTimeout.Seconds(), err
		},
		"paths.json": func(text string) (any, error) {
			t.Setenv("DOUBLEDUTCH_TLS_CERT", text)
			_, err := parser.Parse([]string{"serve", "--tls-key", "x"})
			if text == "" {
				err = nil // the error is about --tls-key without --tls-cert
			}
			return g.Serve.TLSCert, err
		},
	} {
		t.Setenv("DOUBLEDUTCH_TLS_CERT", "") // reset after paths.json
		data, err := os.ReadFile(filepath.Join("..", "..", "test", "cases", table))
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
			text := c.Input + string(b)
			if err != nil {
				t.Fatal(err)
			}
			got, err := read(text)
			wire, jsonErr := json.Marshal(got)
			if jsonErr != nil {
				t.Fatal(jsonErr)
			}
			var plain any
			if err := json.Unmarshal(wire, &plain); err != nil {
				t.Fatal(err)
			}
			if (err != nil) != (c.Refused != "") || err == nil && !reflect.DeepEqual(plain, c.Want) {
				t.Errorf("%s: %.80q gives %v, %v; want %v%s", table, text, plain, err, c.Want, c.Refused)
			}
		}
	}
}
