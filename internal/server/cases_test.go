package server_test

import (
	"encoding/hex"
	"encoding/json"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// Every HTTP frontend accepts and rejects the names in test/cases, and passes accepted names on
// unchanged.
func TestSharedCases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		data, err := os.ReadFile("../../test/cases/names.json")
		if err != nil {
			t.Fatal(err)
		}
		var table struct {
			Cases []struct{ Input, Hex, Want, Refused string }
		}
		if err := json.Unmarshal(data, &table); err != nil || len(table.Cases) < 10 {
			t.Fatal(len(table.Cases), err)
		}
		srv := servertest.Start(t)
		srv.Client = &http.Client{Transport: srv.Transport} // the validator would mistake long names for lock keys
		for _, c := range table.Cases {
			raw, err := hex.DecodeString(c.Hex)
			if err != nil {
				t.Fatal(err)
			}
			name := c.Input + string(raw)
			// Invalid UTF-8 is inserted into the JSON string unescaped.
			quoted, _ := json.Marshal(c.Input)
			inJSON := strings.TrimSuffix(string(quoted), `"`) + string(raw) + `"`
			segment := strings.ReplaceAll(url.PathEscape(name), ".", "%2E")
			for _, r := range [][3]string{
				{"POST", "/v1/locks/" + segment, `{"wait": 0}`},
				{"POST", "/v1/locks", `{"names": ["other", ` + inJSON + `]}`},
				{"GET", "/getLock/" + segment, ""},
				{"GET", "/getlock?lockname=" + url.QueryEscape(name), ""},
			} {
				before := len(srv.Backend.Acquires())
				a := srv.Do(r[0], r[1], r[2])
				asked := srv.Backend.Acquires()[before:]
				if c.Refused != "" {
					if a.Status < 400 || len(asked) > 0 {
						t.Errorf("%s %.80s %.80s: %d %s; want a rejection: %s", r[0], r[1], r[2], a.Status, a.Body, c.Refused)
					}
					continue
				}
				if len(asked) != 1 || asked[0].GetName() != name && (len(asked[0].GetSet()) != 2 || asked[0].GetSet()[1].GetName() != name) {
					t.Errorf("%s %.80s %.80s: %d %s; the backend got %v", r[0], r[1], r[2], a.Status, a.Body, asked)
				}
			}
		}
	})
}
