package redis

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

const renewAllScript = `local r = {} for i = 1, #KEYS, 1 do if (redis.call('hexists', KEYS[i], ARGV[i + 1]) == 1) then
	redis.call('pexpire', KEYS[i], ARGV[1]); table.insert(r, 1); else table.insert(r, 0); end; end; return r;`

const releaseAllScript = `for _, k in ipairs(KEYS) do if redis.call('get', k) == ARGV[1] then redis.call('del', k) end end`

var perKeyScripts = []string{
	renewAllScript,
	`local n = 0 for _, k in ipairs(KEYS) do if redis.call('hexists', k, ARGV[2]) == 1 then n = n + redis.call('pexpire', k, ARGV[1]) end end return n`,
	`local n = 0 for i, k in ipairs(KEYS) do if redis.call('get', k) == ARGV[2] then redis.pcall('del', k) n = n + 1 end end return n == #KEYS`,
	`local lost = {} for i = 1, #KEYS do if redis.call('get', KEYS[i]) == ARGV[i] then redis.call('pexpire', KEYS[i], ARGV[1]) else lost[#lost + 1] = KEYS[i] end end return lost`,
	`for i = 1, #KEYS do if redis.call('hexists', KEYS[i], ARGV[i + 1]) == 1 then redis.call('unlink', KEYS[i]) end end`,
	`local r = {} for i, k in ipairs(KEYS) do if redis.call('get', k) == ARGV[2] then r[i] = redis.call('del', k) else r[i] = 'lost' end end return r`,
}

func TestClassifyPerKeyRejects(t *testing.T) {
	for _, change := range [][2]string{
		{"table.insert(r, 0);", "return r"},
		{"table.insert(r, 0);", "break"},
		{"table.insert(r, 0);", "redis.call('del', KEYS[i])"},
		{"table.insert(r, 1);", "redis.call('del', KEYS[i])"},
		{"table.insert(r, 1);", "table.insert(r, redis.call('pttl', KEYS[i]))"},
		{"table.insert(r, 1);", "table.insert(ARGV, 1)"},
		{"table.insert(r, 1);", "r = KEYS"},
		{"table.insert(r, 1);", "i = 1"},
		{"redis.call('pexpire', KEYS[i], ARGV[1]);", "r[1] = #r > 0 and redis.call('pexpire', KEYS[i], ARGV[1])"},
		{"'pexpire', KEYS[i]", "'pexpire', KEYS[1]"},
		{"ARGV[1]", "ARGV[#r]"},
		{"== 1", "== 0"},
		{"#KEYS, 1", "#KEYS, 2"},
		{"local r = {}", "local r = {} local ARGV = {}"},
		{"return r;", "return redis.call('del', KEYS[1])"},

		// The test or the write would concern other keys, values or TTLs.
		{"== 1", "~= 1"},
		{"== 1", ""},
		{"i = 1,", "i = 2,"},
		{"#KEYS, 1", "#ARGV, 1"},
		{"for i = 1, #KEYS, 1 do", "for i, ARGV in ipairs(KEYS) do"},
		{"for i = 1, #KEYS, 1 do", "for i, i in ipairs(KEYS) do"},
		{"for i = 1, #KEYS, 1 do", "for i, k in pairs(KEYS) do"},
		{"redis.call('hexists', KEYS[i], ARGV[i + 1]) == 1", "redis.call('get', KEYS[i], 'x') == ARGV[2]"},
		{"ARGV[i + 1]", "ARGV[i + 1], 'x'"},
		{"ARGV[i + 1]", "KEYS[i + 1]"},
		{"ARGV[i + 1]", "ARGV[i - 1]"},
		{"ARGV[i + 1]", "ARGV[#KEYS + 1]"},
		{"ARGV[i + 1]", "'me'"},
		{"'pexpire', KEYS[i]", "'pexpire', ARGV[i]"},
		{"'pexpire', KEYS[i]", "ARGV[9], KEYS[i]"},
		{"'pexpire', KEYS[i], ARGV[1]", "'del', KEYS[i], 'other'"},
		{"'pexpire', KEYS[i], ARGV[1]", "'ping'"},
		{"ARGV[1]", "ARGV[1], 'GT'"},
		{"redis.call('pexpire'", "redis.log('pexpire'"},
		{"redis.call('pexpire'", "print('pexpire'"},

		// The reply would hide another command.
		{"local r = {}", "local r = {redis.call('del', 'other')}"},
		{"local r = {}", "local r = {}, redis.call('del', 'other')"},
		{"table.insert(r, 1);", "table.insert(r, 1, redis.call('del', 'other'))"},
		{"table.insert(r, 1);", "table.insert(r, 1 + redis.call('del', 'other'))"},
		{"table.insert(r, 1);", "table.insert(r, 1 == redis.call('del', 'other'))"},
		{"table.insert(r, 1);", "r[#r + 1] = redis.call('del', 'other')"},
		{"table.insert(r, 1);", "r[#r + 1] = 1, redis.call('del', 'other')"},
		{"table.insert(r, 1);", "ARGV[#ARGV + 1] = 1"},
		{"return r;", "return r, redis.call('del', 'other')"},

		// These can raise an error, which must undo the writes.
		{"local r = {}", "local r = 0"},
		{"table.insert(r, 1);", "r = r + 1"},
		{"table.insert(r, 1);", "r[i] = 1"},
		{"table.insert(r, 1);", "r[#r + 2] = 1"},
		{"table.insert(r, 1);", "r[#KEYS + 1] = 1"},
		{"table.insert(r, 1);", "r[0 / 0] = 1"},
		{"table.insert(r, 1);", "table.insert(r, r)"},
		{"table.insert(r, 1);", "table.insert(r, KEYS[i] + 1)"},
		{"table.insert(r, 1);", "table.insert(r, KEYS[i] < 1)"},
		{"table.insert(r, 1);", strings.Repeat("table.insert(r, 1);", 1000)},
		{"table.insert(r, 1);", "table.insert(r, '" + strings.Repeat("x", 60_000) + "')"},
	} {
		p, err := compile(strings.Replace(renewAllScript, change[0], change[1], 1))
		if err != nil || p.perKey != nil {
			t.Errorf("with %.60q instead of %q: got error %v, or the script was recognised", change[1], change[0], err)
		}
	}
}

func TestPerKeyScriptCommitsOnceWithoutReading(t *testing.T) {
	synctest.Test(t, testPerKeyScriptCommitsOnce) // the cached settings do not expire
}

func testPerKeyScriptCommitsOnce(t *testing.T) {
	s := newServer(t)
	c := s.connect()
	for _, script := range perKeyScripts {
		c.do("HINCRBY", "a", "me", "1")
		before := s.batches.Load()
		s.beforeWrite = func(string) { s.release("b", s.hold("b", "")) }
		s.afterRead = func() { t.Errorf("%s: the script has read the lock table", script) }
		c.do("EVAL", script, "2", "a", "b", "60000", "me", "me")
		s.beforeWrite, s.afterRead = nil, nil
		if got := s.batches.Load() - before; got != 1 {
			t.Errorf("%s: got %d commits, want 1", script, got)
		}
	}
}

func TestPerKeyScriptMatchesGeneralPath(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(of ...string) string { return of[random.IntN(len(of))] }
	fast, general := newServer(t).connect(), newServer(t).connect()
	for range 600 {
		args := []string{"SET", pick("a", "b", "c"), pick("x", "y"), "NX", "EX", "3600"}
		switch random.IntN(4) {
		case 0:
			args = []string{"HINCRBY", args[1], args[2], "1"}
		case 1, 2:
			args = []string{"EVAL", pick(perKeyScripts...), "2", pick("a", "b"), pick("b", "c"), pick("7200000", "36000000", "0", "x"), pick("x", "y"), pick("x", "y")}
			args = args[:len(args)-random.IntN(8)/7]
		}
		got := fast.do(args...)
		if args[0] == "EVAL" {
			args[1] = "do end " + args[1] // not recognised
		}
		const hours = `local t = {} for i, k in ipairs(KEYS) do t[i] = redis.call('type', k).ok .. math.ceil(redis.call('ttl', k) / 3600) end return t`
		state := []string{"EVAL", hours, "3", "a", "b", "c"}
		if got, want := fmt.Sprint(got, fast.do(state...)), fmt.Sprint(general.do(args...), general.do(state...)); got != want {
			t.Fatalf("%q: got %s, want %s", args, got, want)
		}
	}
}

func TestPerKeyScriptChecksPermissions(t *testing.T) {
	s := newServer(t)
	s.connect().expect(":1", "HINCRBY", "web/theirs", "me", "1")
	c := s.connectAs(&command.AccessToken{Name: "web", Rights: []string{"lock:web/*", "look:*"}})
	c.expect(":1", "HINCRBY", "web/mine", "me", "1")
	c.expect("-NOPERM", "EVAL", renewAllScript, "2", "web/mine", "web/theirs", "60000", "me", "me")
	c.expect("[:1 :0]", "EVAL", renewAllScript, "2", "web/mine", "db/free", "60000", "me", "me")
}

func TestPerKeyScriptInMultiCommitsWithItsBlock(t *testing.T) {
	withServer(t, func(_ *testing.T, s *testServer) {
		s.hold("a", "")
		c := s.connect()
		c.expect("+OK", "MULTI")
		c.expect("+QUEUED", "EVAL", releaseAllScript, "1", "a", "x")
		c.expect("+QUEUED", "INCR", "counter")

		c.expect("-UNSUPPORTED", "EXEC")

		c.expect("x", "GET", "a")
	})
}
