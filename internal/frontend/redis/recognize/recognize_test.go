package recognize

import (
	"strings"
	"testing"

	"github.com/yuin/gopher-lua/ast"
	"github.com/yuin/gopher-lua/parse"
)

// These tests start from a script that is recognised, and change one part of it. The tests of package
// redis have the scripts of real libraries, and compare the fast paths with the interpreter.

// A change replaces the first occurrence of some text in a script.
type change struct{ from, to string }

func (c change) apply(t *testing.T, script string) []ast.Stmt {
	t.Helper()
	if !strings.Contains(script, c.from) {
		t.Fatalf("the script does not contain %q", c.from)
	}
	chunk, err := parse.Parse(strings.NewReader(strings.Replace(script, c.from, c.to, 1)), "script")
	if err != nil {
		t.Fatalf("%q: %v", c, err)
	}
	return chunk
}

func TestSingleKeyRejectsAReleaseWithAnotherMeaning(t *testing.T) {
	const script = `local n = 0
		for i, key in ipairs(KEYS) do
			if redis.call('get', key) ~= ARGV[1] then return 0 end
			n = redis.call('del', key)
		end
		return n`
	if SingleKey(change{}.apply(t, script)) == nil {
		t.Fatal("the unchanged script is not recognised")
	}

	for _, c := range []change{
		// A global variable has another value.
		{"local n = 0", "local n, ARGV = 0"},
		{"local n = 0", "local n = 0 n, ARGV = 0"},
		{"local n = 0", "local n = 0 ARGV[1] = 'other'"},
		{"local n = 0", "local n = 0 local redis = 0"},
		{"local n = 0", "local n = 0 local ipairs = 0"},
		{"for i,", "for ARGV,"},

		// The loop does not just visit the key.
		{"ipairs(KEYS)", "next"},
		{"ipairs(KEYS)", "ipairs(ARGV)"},
		{"ipairs(KEYS)", "(ipairs(KEYS))"},
		{"ipairs(KEYS)", "ipairs(KEYS), redis.call('del', 'other')"},
		{"ipairs(KEYS)", "ipairs(KEYS, redis.call('del', 'other'))"},

		// The condition is another one.
		{"'get', key", "'get', 'other'"},
		{"~= ARGV[1]", "< ARGV[1]"},
		{"~= ARGV[1]", "~= other[1]"},
		{"~= ARGV[1]", "~= ARGV[1] or not nil"},
		{"~= ARGV[1]", "~= ARGV[1] or not ARGV[0]"},
		{"~= ARGV[1]", "~= ARGV[1] or 'keep' == ARGV[2]"},
		{"if redis", "if true or redis"},

		// So is the write.
		{"'del', key", "'del', 'other'"},
		{"'del', key", "'persist', key"},
		{"redis.call('del'", "table.call('del'"},
		{"'del', key", "'set', key, ARGV[1], 'px', 5000"},
		{"'del', key", "'set', key, ARGV[1], 'nx', 'px', ARGV[2]"},

		// The reply is not known exactly.
		{"return n", "return ARGV[2] + n"},
		{"return n", "return n, redis.call('del', 'other')"},
		{"return n", "return 9007199254740993"},
	} {
		if got := SingleKey(c.apply(t, script)); got != nil {
			t.Errorf("with %q instead of %q: got %+v, want nil", c.to, c.from, got)
		}
	}
}

func TestSingleKeySeesTheScriptsOwnAcquire(t *testing.T) {
	const script = `if redis.call('set', KEYS[1], ARGV[1], 'px', ARGV[2], 'nx') then return redis.call('exists', KEYS[1]) end`
	want := SingleKeyScript{NumArgs: 2, Acquire: TTLArg{Index: 2, Unit: "PX"}, Replies: Replies{Absent: int64(1)}}

	if got := SingleKey(change{}.apply(t, script)); got == nil || *got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}

	// The second TTL may be invalid, which is an error even if the key exists.
	secondTTL := change{" end", " end redis.call('set', KEYS[1], ARGV[1], 'px', ARGV[3], 'nx')"}
	if got := SingleKey(secondTTL.apply(t, script)); got != nil {
		t.Errorf("with a second TTL: got %+v, want nil", got)
	}
}

const perKeyRelease = `local n = 0 local list = {}
	for i, key in ipairs(KEYS) do
		if redis.call('get', KEYS[i]) == ARGV[1] then redis.call('del', KEYS[i]) else list[i] = 'lost' end
	end
	return n`

func TestPerKeyRejectsAReleaseWithAnotherMeaning(t *testing.T) {
	if PerKey(change{}.apply(t, perKeyRelease)) == nil {
		t.Fatal("the unchanged script is not recognised")
	}

	for _, c := range []change{
		// A variable has another value.
		{"local n = 0", "local n, ARGV = 0"},
		{"local n = 0", "local n = 0 local list = 0"},
		{"local list = {}", "local list = {} local list = 0"},
		{"for i, key in ipairs(KEYS)", "local i = 0 for i = 1, #KEYS"},
		{"for i, key", "local i = 0 for i, key"},
		{"list[i] = 'lost'", "n, ARGV = 0"},

		// The test or the write is another one.
		{"redis.call('get', KEYS[i])", "KEYS[i]"},
		{"'get'", "'type'"},
		{"'get', KEYS[i]) == ARGV[1]", "'sismember', KEYS[i], ARGV[1]) == 1"},
		{"'del', KEYS[i]", "'hdel', KEYS[i], ARGV[1]"},
		{"redis.call('del'", "table.call('del'"},
		{"redis.call('del'", "redis[call]('del'"},
		{"redis.call('del', KEYS[i]) else", "else redis.call('del', KEYS[i])"},
		{"redis.call('del', KEYS[i]) else", "else n = redis.call('del', KEYS[i])"},

		// The reply hides another command.
		{"local n = 0", "local n = redis.call('del', 'other')"},
		{"list[i] = 'lost'", "n = redis.call('del', 'other')"},

		// These can raise an error, after the writes have been committed.
		{"return n", "return key"},
		{"return n", "return #list"},
		{"return n", "n = #list return #KEYS"},
		{"return n", "list[#list + 1] = 1"},
		{"list[i]", "list.a.b"},
		{"list[i]", "list[n + 1]"},
		{"list[i] = 'lost'", "list[#list + 1] = 1 list[#list - 1] = 1"},
		{"list[i] = 'lost'", strings.Repeat("list[i] = true ", maxPerKeySize)},
		{"'lost'", "1" + strings.Repeat(" + 1", maxPerKeySize)},
	} {
		if got := PerKey(c.apply(t, perKeyRelease)); got != nil {
			t.Errorf("with %.60q instead of %q: got %+v, want nil", c.to, c.from, got)
		}
	}
}

func TestPerKeyFindsTheArgumentOfAKey(t *testing.T) {
	const secondKey, missing = 1, ""
	argv := []string{"a", "b", "c"}

	for element, want := range map[string]string{
		"ARGV[1]": "a", "ARGV[i]": "b", "ARGV[i + 1]": "c", "ARGV[i + 2]": missing, "ARGV[0]": missing,
	} {
		script := PerKey(change{"ARGV[1]", element}.apply(t, perKeyRelease))
		if script == nil {
			t.Fatalf("%s: the script is not recognised", element)
		}
		if got, ok := script.Value.From(argv, secondKey); got != want || ok != (want != missing) {
			t.Errorf("%s: got %q, %t, want %q", element, got, ok, want)
		}
	}
}
