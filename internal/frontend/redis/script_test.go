package redis

import (
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// interpret runs a script that uses no keys, and returns its encoded reply.
func interpret(script string) string {
	var reply any
	p, err := compile(script)
	if err == nil {
		host := scriptHost{command: func(args []string) (any, error) { return (&tx{scripted: true}).command(args, false) }}
		reply, err = host.run(p, []string{"k1", "k2"}, []string{"argv"}, new(maxScriptReply))
	}
	if err != nil {
		reply = toErrorReply(err)
	}
	return string(appendReply(nil, reply, 3))
}

// test/clients/protocols compares many more scripts with Redis.
func TestScriptReplies(t *testing.T) {
	for script, want := range map[string]string{
		`return {1, 'two', false, 3.9, {ok = 'fine'}, {err = 'NO way'}}`: "*6\r\n:1\r\n$3\r\ntwo\r\n_\r\n:3\r\n+fine\r\n-NO way\r\n",
		`return ARGV[1] .. '-' .. KEYS[1] .. 7`:                          "$8\r\nargv-k17\r\n",
		`return redis.call('ping')`:                                      "+PONG\r\n",
		`return redis.call('echo', 1e15)`:                                "$16\r\n1000000000000000\r\n",
		`return redis.error_reply('NO way')`:                             "-NO way\r\n",
		`redis.call('nosuch') return 1`:                                  "-ERR unknown command",
		`return redis.pcall('nosuch').err:sub(1, 3)`:                     "$3\r\nERR\r\n",
		`redis.setresp(3) return {true, false}`:                          "*2\r\n#t\r\n#f\r\n",
		"#!lua flags=no-writes,allow-oom\nerror('x')":                    "-ERR user_script:2: x",
		"#!lua flags=fast\nreturn 1":                                     "-ERR Unexpected flag in script shebang: fast",
		`this is no Lua`:                                                 "-ERR Error compiling script",
		`redis.call = 1`:                                                 "-ERR user_script:1: Attempt to modify a readonly table",
		`return {map = {a = 1}}`:                                         "-UNSUPPORTED a script cannot return {map=...}",
		`redis.pcall('sadd', 'a', 1) return 1`:                           "-UNSUPPORTED unknown command 'SADD'",
		`pcall(redis.call, 'lpush', 'a', 1) return 1`:                    "-UNSUPPORTED unknown command 'LPUSH'",
		`local t = {} t[1] = t return t`:                                 "-" + string(errReplyTooDeep),
		`return redis.acl_check_cmd('get')`:                              "-ERR user_script:1: redis.acl_check_cmd is not supported",

		`local t = {} for i = 1, 8 do local u = {} for j = 1, 100 do u[j] = t end t = u end return t`: "-ERR script reply is larger",
	} {
		if got := interpret(script); !strings.HasPrefix(got, want) {
			t.Errorf("%s\n  got  %q\n  want %q", script, got, want)
		}
	}
}

func TestSetRespChangesNullIntoNil(t *testing.T) {
	const script = "redis.setresp(3) if redis.call('set', KEYS[1], 1, 'NX') == nil then return 0 end return 1"
	c := newServer(t).connect()
	c.expect(":1", "EVAL", script, "1", "a")
	c.expect(":0", "EVAL", script, "1", "a")
}

func TestReturnedErrorKeepsWrites(t *testing.T) {
	c := newServer(t).connect()
	c.expect("-LATE x", "EVAL", "redis.call('set', 'a', 1) return redis.error_reply('LATE x')", "0")
	c.expect("[:1 -LATE x]", "EVAL", "redis.call('set', 'b', 1) return {1, {err = 'LATE x'}}", "0")
	c.expect("-LATE x", "EVAL", "redis.call('set', 'c', 1) error({err = 'LATE x'})", "0")
	c.expect("[1 1 $-1]", "MGET", "a", "b", "c")
}

func TestReadOnlyScriptCannotWrite(t *testing.T) {
	const rejected = "-ERR Write commands are not allowed"
	c := newServer(t).connect()
	c.expect("+OK", setNXCommand("a", "x")...)
	for range 2 { // the second time, the script is cached
		c.expect(rejected, "EVAL_RO", releaseScript, "1", "a", "x")
		c.expect(rejected, "EVALSHA_RO", hashOf(releaseScript), "1", "a", "x")
		c.expect(rejected, "EVAL", "#!lua flags=no-writes\n"+releaseScript, "1", "a", "x")
		c.expect(rejected, "EVAL_RO", releaseAllScript, "1", "a", "x")
	}
	c.expect("-ERR Can not execute a script with write flag", "EVAL_RO", "#!lua\nreturn 1", "0")
	c.expect("x", "EVAL_RO", "return redis.call('get', 'a')", "0")
}

func TestNewFencingTokenIsReturnedOrRejected(t *testing.T) {
	const acquire = "redis.call('set', 'a', 'v') local token = redis.call('lock.token', 'a', 'v') "
	c := newServer(t).connect()
	for _, use := range []string{
		"token + 1", "token .. ''", "token > 0", "token == 1", "tostring(token)", "string.format('%d', token)", "math.floor(token)",
		"({})[token]", "table.concat({token})", "redis.call('set', 'b', token)", "pcall(tostring, token)",
	} {
		if got := c.do("EVAL", acquire+"return "+use, "0"); !strings.Contains(got, "the script can only return it") {
			t.Errorf("%s: got %s, want an error that names the cause", use, got)
		}
	}
	c.expect(":0", "EXISTS", "a")
	got := c.do("EVAL", acquire+"return {type(token), token ~= false, tonumber(token)}", "0")
	if want := "[number :1 " + c.do("LOCK.TOKEN", "a", "v") + "]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// A script must not take a failed read for a key that is not its own.
func TestOutageAbortsScriptAndMulti(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		c := s.connect()
		s.noQuorum.Store(true)
		c.expect("-LOADING", "EVAL", "return redis.pcall('get', 'a') == 'x'", "0")
		c.expectMulti("-LOADING", "GET a", "PING")
	})
}

// An error table is true, so a script that tests the result of redis.pcall takes it for success.
func TestScriptCannotCatchErrorsThatRedisLacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		s.holdNatively("web/foreign", 0)
		c := s.connectAs(&command.AccessToken{Name: "web", Rights: []string{"lock:web/*"}})
		for call, want := range map[string]string{
			"'set', 'web/a', 1, 'NX', 'EX', 999999999": "-ERR invalid expire time: ",
			"'set', 'web/' .. ('k'):rep(600), 1, 'NX'": "-ERR",
			"'set', 'web/a\\n', 1, 'NX'":               "-ERR",
			"'set', 'web/a', ('v'):rep(5000), 'NX'":    "-ERR value is too long",
			"'set', 'db/a', 1, 'NX'":                   "-NOPERM",
			"'del', 'web/foreign'":                     "-LOCKED",
			"'pexpiretime', 'web/a'":                   "-ERR unknown command",
			"'info'":                                   "-ERR This Redis command is not allowed",
		} {
			for _, catch := range []string{"redis.pcall(", "pcall(redis.call, "} {
				c.expect(want, "EVAL", "redis.call('set', 'web/b', 1) "+catch+call+") return 'caught'", "0")
			}
		}
		c.expect(":0", "EXISTS", "web/b")
	})
}

func TestScriptCatchesErrorsOfRedis(t *testing.T) {
	c := newServer(t).connect()
	c.expect("+OK", "SET", "a", "1")
	for _, call := range []string{
		"", "'get'", "'get', {}", "'nosuch'", "'set', 'a', 1, 'FOO'", "'set', 'a', 1, 'EX', 0", "'expire', 'a', 'x'", "'expire', 'a', 1, 'FOO'",
		"'expire', 'a', 1, 'NX', 'GT'", "'hincrby', 'a', 'f', 1", "'mset', 'a', 1, 'b'",
	} {
		c.expect("string", "EVAL", "return type(redis.pcall("+call+").err)", "0")
	}
}

// Redis accepts these times, so a script must not get an error table for them.
func TestScriptWithExtremeExpireTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const acquire = "return redis.pcall('set', 'a', ARGV[1], 'NX', 'PXAT', '9223372036854775807') and 1 or 0"
		c := newServer(t).connect()
		c.expect(":1", "EVAL", acquire, "0", "first")
		c.expect(":0", "EVAL", acquire, "0", "second")
		c.expect(":1", "EVAL", "return redis.pcall('expire', 'a', '-9999999999')", "0")
		c.expect(":0", "EXISTS", "a")
	})
}

func TestScriptHasATimeLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const endless = "redis.call('set', 'a', 1) for i = 1, math.huge do redis.pcall('get', 'k' .. i) end"
		const latency = 100 * time.Millisecond
		c, start := newServer(t).peer(latency).connect(), time.Now()
		c.expect("-"+string(errScriptTime), "EVAL", endless, "0")
		if took := time.Since(start); took < maxScriptTime || took > maxScriptTime+2*latency {
			t.Errorf("the script ran for %v, want %v", took, maxScriptTime)
		}
		c.expect("+OK", "MULTI")
		c.expect("+QUEUED", "EVAL", endless, "0")
		c.expect("+QUEUED", "SET", "a", "1")
		c.expect("-"+string(errScriptTime), "EXEC")
		c.expect(":0", "EXISTS", "a")
	})
}

// BenchmarkScript measures the interpreter on a script as short as a typical release.
func BenchmarkScript(b *testing.B) {
	p, err := compile(`if KEYS[1] == ARGV[1] then return redis.status_reply('OK') else return 0 end`)
	if err != nil {
		b.Fatal(err)
	}
	b.ReportAllocs()
	for b.Loop() {
		if _, err := new(scriptHost).run(p, []string{"k"}, []string{"v"}, new(maxScriptReply)); err != nil {
			b.Fatal(err)
		}
	}
}

func TestScriptCannotListWithoutBound(t *testing.T) {
	const script = "for i = 1, tonumber(ARGV[1]) do redis.call('dbsize') end return 1"
	c := newServer(t).connect()
	c.expect(":1", "EVAL", script, "0", strconv.Itoa(maxPages))
	c.expect("-ERR the transaction calls KEYS, SCAN or DBSIZE too often", "EVAL", script, "0", strconv.Itoa(maxPages+1))
}

// Some clients put a new value into the source of each script.
func TestScriptCacheIsBounded(t *testing.T) {
	for _, tc := range []struct{ scripts, padding int }{
		{maxScripts + 1, 0},
		{maxScriptBytes/(maxScript/2) + 1, maxScript / 2},
	} {
		var cache scripts
		comment := " --" + strings.Repeat("x", tc.padding)

		for i := range tc.scripts {
			if _, err := cache.load("return " + strconv.Itoa(i) + comment); err != nil {
				t.Fatal(err)
			}
		}

		if got := cache.count(); got >= tc.scripts {
			t.Errorf("with %d bytes of padding: got %d cached scripts, want fewer than %d", tc.padding, got, tc.scripts)
		}
	}
}
