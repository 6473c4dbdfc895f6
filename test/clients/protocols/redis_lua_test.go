//go:build linux && clients

package protocols

import (
	"flag"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
)

var (
	redisSeed   = flag.Uint64("redis-seed", 1, "the seed of the scripts and transactions that are compared with Redis")
	redisRounds = flag.Int("redis-rounds", 3000, "how many of each are compared")
)

// luaGrammar describes the generated scripts. $name stands for one of the alternatives of a rule.
// Operators appear without parentheses too, which checks their precedence. Expressions have no side
// effects, since Lua does not define their order.
var luaGrammar = map[string][]string{
	"num": {
		"a", "b", "0", "1", "2", "3", "-1", "-2", "7", "10", "255", "0.5", "2.75", "010", "0x1F", "1e3", "1e15", "1766752479.123456", "#s", "#t",
		"$num + $num", "$num - $num", "$num * $num", "$num / $num", "$num % $num", "($num + $num)", "- $num", "$small ^ 2", "2 ^ $small", "($numeral + 0)", "$numeral * 1",
		"math.floor($num)", "math.ceil($num)", "math.abs($num)", "math.max($num, $numeral)", "math.min($num, $num, $num)", "math.fmod($num, $num)", "math.sqrt($num)",
		"select('#', $list)", "string.len($str)", "(tonumber($numeral) or 0)", "(t[$small] or 0)", "($bool and $num or $num)", "table.maxn(t)", "(math.modf($num))",
	},
	"small":   {"0", "1", "2", "3", "4", "(-1)", "(-2)", "(-9)", "1.5", "'2'"},
	"numeral": {"'10'", "'010'", "' 5 '", "'1e3'", "'0x10'", "'-.5'", "'5.'", "'+7'", "'1_0'", "'0b1'", "'1e'", "''", "'inf'", "'0x.8'", "'1e999'", "'z'", "'- 1'", "$num"},
	"str": {
		"s", "u", "''", "'abc'", "'Hello'", `'\200\195\169'`, `"a\"\n\0b"`, "[[x\ny]]", "KEYS[1]", "ARGV[1]", "$str .. $str", "$num .. $str", "($str .. $num)",
		"tostring($num)", "tostring($bool)", "type($any)", "string.sub($str, $small)", "($str):sub($small, $small)", "($str):upper()", "string.lower($str)", "($str):reverse()",
		"string.rep($str, $small)", "string.char(65, $small)", "table.concat(t, $str)", "table.concat(t, ',', $small, $small)", "redis.sha1hex($str)",
		"string.format('$number_format', $num)", "string.format('$number_format|%%', $numeral)", "string.format('$string_format', $str)", "string.format('%s %s', $num)",
		"redis.call('echo', $str)", "redis.call('echo', $small * 1e14)",
	},
	"number_format": {"%d", "%5d", "%-5d", "%05d", "%+d", "%.3d", "%i", "%u", "%x", "%04X", "%o", "%f", "%.0f", "%8.2f", "%+08.3f", "%e", "%.2E", "%g", "%.10g", "% G", "%s", "%y"},
	"string_format": {"%s", "%5s", "%-5s", "%.2s", "%q", "%100s", "%"},
	"bool": {
		"true", "false", "$num < $num", "$num <= $num", "$num > $num", "$num >= $num", "$str < $str", "$str >= $str", "$any == $any", "($any) ~= ($any)", "not ($any)",
		"not $any", "$bool and $bool", "$bool or $bool", "($bool or $bool)", "rawequal($any, $any)", "o < p", "o <= p", "o == p", "$num < $str",
	},
	"any": {
		"nil", "x", "y", "$num", "$num", "$str", "$str", "$bool", "r.k", "r[ $str ]", "t[ $num ]", "($any or $any)", "($any and $any)", "$any and $any or $any", "($call)",
		"tonumber($any)", "tonumber($numeral, 16)", "tonumber($numeral, 2)", "o.missing", "o + 1", "-o", "'a' .. o", "tostring(o)", "rawget(o, 'missing')",
	},
	"call": {
		"pass($list)", "pass()", "r:get()", "o($any)", "unpack(t)", "unpack(t, $small, $small)", "select($small, $list)", "string.byte($str, $small, $small)",
		"string.find($str, $str, $small, true)", "string.find($str, 'b')", "math.modf($num)", "math.frexp($num)", "assert($any, 'no')", "next({$any})", "...",
	},
	"list":  {"$any", "$call", "$any, $any", "$any, $call", "$call, $any"},
	"place": {"x", "y", "r.k", "r[s]", "o.stored"},
	"block": {"$stmt", "$stmt $stmt", "$stmt $stmt $stmt"},
	"stmt": {
		"log($list);", "log($list);", "log($str);", "log($num);", "a = $num;", "s = $str;", "$place = $any;", "a, b = b, a;", "a, b = $num, $num;", "s, u = u, s;", "x, y = y, x;",
		"$place, $place = $list;", "$place, $place, $place = $list;", "t[1], t[2] = t[2], t[1];", "a, r[a] = 5, $any;", "r[a], a = $any, 6;", "x = y and x or $any;",
		"local x, y = $list;", "local a = $num;", "local s;", "t = {$num, $num, $num};", "t[#t + 1] = $num;", "t[#t] = nil;", "log({$list});", "r = {k = $any, get = r.get, $any};",
		"table.insert(t, $num);", "table.insert(t, $small, $num);", "log(table.remove(t));", "log(table.remove(t, $small));",
		"t = {3, 10, -1, 2.5, 7} table.sort(t);", "t = {'b', 'a', 'C', ''} table.sort(t, function(l, r) return l > r end);",
		"if $any then $block end", "if $bool then $block elseif $bool then $block else $block end", "do $block end", "if $bool then return $list end",
		"for a = $small, $small do $block end", "for b = 3, 1, -0.75 do $block if $bool then break end end", "for a, x in ipairs({$list}) do $block end",
		"for k, v in pairs({k = $any}) do log(k, v) end", "do local n = 0 while n < 3 do n = n + 1 $block if $bool then break end end end",
		"do local n = 0 repeat local done = n > 1 n = n + 1 $block until done end",
		"log((pcall(function(...) $block end, $list)));", "log(xpcall(function(...) $block error({}) end, type));", "log(pcall(error, $str, 0));",
		"do local function f(...) $block end pcall(error) log(f($list)) log(f()) end", "local pass = function(...) return pass(1, ...) end;",
		"do local fs = {} for a = 1, 3 do local b = $num fs[a] = function() b = b + a return b end if $bool then break end end log(fs[1]()) log(fs[#fs]()) end",
		"math.randomseed($small) log(math.random(100)) log(math.random(-5, 5)) log(math.random());",
	},
}

// luaFrame surrounds a generated block. The script returns what the block has logged, whether it
// has failed, and its variables. The text of errors is not compared.
const luaFrame = `local out = {}
local function log(...)
	for i = 1, select('#', ...) do
		local v = select(i, ...)
		if type(v) == 'table' then log(v[1], v[2], v[3], v[4], v.k) else out[#out + 1] = type(v) .. ':' .. tostring(v) end
	end
	out[#out + 1] = '|'
end
local function pass(...) return ... end
local a, b, s, u, x, y, t, r = 3, -4.5, 'abc', '12', 1, nil, {5, 6, 7}, {k = 'v'}
function r:get() return self.k, 2 end
local meta = {
	__index = function(_, k) return k end, __newindex = function(_, k, v) log(k, v) end, __call = function(_, v) return v, v end,
	__add = function(_, n) return n end, __unm = function() return 8 end, __concat = function(l) return l end,
	__lt = function(l, r) return l.n < r.n end, __eq = function() return 1 end, __tostring = function() return 'o' end,
}
local o, p = setmetatable({n = 1}, meta), setmetatable({n = 2}, meta)
local results = {pcall(function(...) BLOCK end, 1, 'two')}
log(results[1], results[1] and results[2], a, b, s, u, x, y, t, r)
return out`

var luaRule = regexp.MustCompile(`\$[a-z_]+`)

// expandLua replaces the rules in text. From the given depth on, it prefers alternatives that end.
func expandLua(random *rand.Rand, text string, depth int) string {
	return luaRule.ReplaceAllStringFunc(text, func(rule string) string {
		alternatives := luaGrammar[rule[1:]]
		choice := alternatives[random.IntN(len(alternatives))]
		for try := 0; depth <= 0 && try < 20 && strings.Contains(choice, "$"); try++ {
			choice = alternatives[random.IntN(len(alternatives))]
		}
		return expandLua(random, choice, depth-1)
	})
}

// compareRandomScripts runs the same generated scripts on both servers. Ours may reject a few.
func compareRandomScripts(t *testing.T, ourHost, redisHost string) {
	ours, reference := dialRedis(t, ourHost, "2"), dialRedis(t, redisHost, "2")
	random, rejected, failures := rand.New(rand.NewPCG(*redisSeed, 0)), 0, 0
	unsigned := strings.NewReplacer("-nan", "nan", "-NAN", "NAN", "+nan", "nan", " NAN", "NAN") // the sign depends on the processor
	for range *redisRounds {
		block := expandLua(random, "$block", 3+random.IntN(3))
		eval := []string{"EVAL", strings.Replace(luaFrame, "BLOCK", block, 1), "1", "key", "42"}
		got, want := unsigned.Replace(ours.do(eval...)), unsigned.Replace(reference.do(eval...))
		switch {
		case strings.HasPrefix(want, "-"):
			t.Fatalf("seed %d: Redis rejects the generated script\n%s\n%s", *redisSeed, block, want)
		case strings.HasPrefix(got, "-ERR") && strings.Contains(got, "supported"):
			rejected++
		case got != want:
			t.Errorf("seed %d:\n%s\n ours: %s\nRedis: %s", *redisSeed, block, got, want)
			if failures++; failures == 10 {
				t.FailNow()
			}
		}
	}
	if rejected > *redisRounds/20 {
		t.Errorf("%d of %d scripts were rejected as unsupported, want at most 5 %%", rejected, *redisRounds)
	}
}
