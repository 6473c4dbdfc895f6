package acl

import (
	"strings"
	"testing"
)

func TestAllows(t *testing.T) {
	set, err := ParseAll([]string{"lock:web/*", "look:db", " Task:* "})
	if err != nil {
		t.Fatal(err)
	}
	for wish, want := range map[string]bool{
		"lock web/1": true, "lock web/": true, "lock web": false, "lock db": false, "look db": true, "look web/1": true,
		"look db2": true, "break web/1": false, "task anything": true, "look anything": true, "admin ": false,
	} {
		right, name, _ := strings.Cut(wish, " ")
		if set.Allows(Permission(right), name) != want {
			t.Errorf("%s: %v", wish, !want)
		}
	}
	if set.Everywhere(Lock) || !set.Everywhere(Task) || !set.Everywhere(Read) {
		t.Error("a right on some names is taken for one on all, or the other way round")
	}
	if admin := (Set{{Permission: Admin}}); !admin.Allows(Break, "x") || !admin.Everywhere(Lock) || !admin.Allows(Admin, "") {
		t.Error("admin lacks a right")
	}
	if got := strings.Join(set.Texts(), " "); got != "lock:web/* look:db task:*" {
		t.Error(got)
	}
	if (Set{}).Allows(Read, "") {
		t.Error("somebody without rights may look")
	}
}

// TestSpans: no name is in two of them.
func TestSpans(t *testing.T) {
	for texts, want := range map[string]string{
		"lock:web/* break:web/prod/*":                              "web/*",
		"break:web/prod/* lock:web/* look:web/a look:web/prod/x":   "web/*",
		"look:a look:a/* look:a/b look:a/b/* look:b look:a look:c": "a a/* b c",
		"look:a* look:a":    "a*",
		"look:x* look:*":    "*",
		"task:b/* lock:a/*": "a/* b/*",
	} {
		set, err := ParseAll(strings.Fields(texts))
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, s := range set.Spans("") {
			got = append(got, s.Prefix+map[bool]string{false: "*"}[s.Alone])
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: %s, want %s", texts, got, want)
		}
	}
}

// TestBlankBeforeName: what people write is meant without it, and what is kept from earlier stays what it was.
func TestBlankBeforeName(t *testing.T) {
	g, err := Parse("lock: web/* ")
	if err != nil || g.String() != "lock:web/*" {
		t.Error(g, err)
	}
	if Known([]string{"lock: web/*"}).Allows(Lock, "web/1") {
		t.Error("a right that was kept allows more than before")
	}
}

func TestParseRefuses(t *testing.T) {
	for s, says := range map[string]string{
		"": "no right", "lock": "needs names", "lock:": "needs names", "write:x": "no right", "admin:web": "without a name", "lock:a*b": "star",
		"lock:a**": "star", "lock:\x00": "no text", "lock:" + strings.Repeat("x", 2000): "too long",
	} {
		if g, err := Parse(s); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%.20q: %v, %v", s, g, err)
		}
	}
}

func TestReadIsStoredAsLook(t *testing.T) {
	set, err := ParseAll([]string{"read:web/*", " READ: db"})
	if got := strings.Join(set.Texts(), " "); err != nil || got != "look:web/* look:db" {
		t.Errorf("got %q, %v, want the spelling that older nodes know", got, err)
	}
}
