package admin

import (
	"strings"
	"testing"
	"time"
)

func TestExpiryIsParsed(t *testing.T) {
	for text, want := range map[string]expiry{
		"never":      {never: true},
		"3600":       {in: time.Hour},
		"9999999":    {in: 9999999 * time.Second},
		"31536000s":  {in: 365 * 24 * time.Hour},
		"365d":       {in: 365 * 24 * time.Hour},
		"2099-12-31": {at: time.Date(2099, 12, 31, 0, 0, 0, 0, time.UTC)},
	} {
		var got expiry
		if err := got.UnmarshalText([]byte(text)); err != nil || got != want {
			t.Errorf("%s: got %+v, %v; want %+v", text, got, err, want)
		}
	}
}

func TestExpiryThatWouldOutlastItsMeaningIsRejected(t *testing.T) {
	for text, want := range map[string]string{
		"10000000":             "is ambiguous",
		"20270112":             "is ambiguous",
		"1799750000":           "is ambiguous",
		"1799750000.25":        "is ambiguous",
		"1.8e9":                "is ambiguous",
		"'1799750000'":         "is ambiguous",
		"1799750000000":        "is ambiguous",
		"0001-01-01":           "is in the past",
		"0001-01-01T00:00:00Z": "is in the past",
		"":                     "not a valid expiry",
	} {
		var got expiry
		if err := got.UnmarshalText([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %+v, %v; want an error with %q", text, got, err, want)
		}
	}
}

// parseTokenWith parses a file whose only access token has these fields, from line 4 on.
func parseTokenWith(fields string) ([]fileToken, error) {
	return parseTokens("tokens:\n- name: ci\n  rights: [lock:a]\n  " + fields + "\n")
}

func TestTokenFileRejectsAFieldThatWouldBeIgnored(t *testing.T) {
	for fields, want := range map[string]string{
		"expires:":              `line 4: "expires" has no value`,
		"expires: # 2099-12-31": `line 4: "expires" has no value`,
		"max_locks:":            `line 4: "max_locks" has no value`,
		"certificate:":          `line 4: "certificate" has no value`,
		"claims:\n    ref:":     `line 5: "ref" has no value`,
		`expires: ""`:           "not a valid expiry",
		"expires: {}":           "not a valid expiry",
		"expires: {in: 90d}":    "not a valid expiry",
		"expires: 1799750000":   "is ambiguous",
		"expires_in: 3600":      `write "expires"`,
	} {
		if got, err := parseTokenWith(fields); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %+v, %v; want an error with %q", fields, got, err, want)
		}
	}
}

func TestTokenFileAcceptsAnExplicitNull(t *testing.T) {
	for _, fields := range []string{"expires: null", "expires: ~", "max_locks: null", "expires_in: null"} {
		if got, err := parseTokenWith(fields); err != nil || got[0].Expires != (expiry{}) {
			t.Errorf("%q: got %+v, %v; want no expiry", fields, got, err)
		}
	}
}
