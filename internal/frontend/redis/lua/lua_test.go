package lua

import (
	"math"
	"slices"
	"strings"
	"testing"
)

// run returns the script's result as tostring would, or "error: " and its error.
func run(script string) string {
	p, _, err := Compile(script)
	var result Value
	if err == nil {
		result, err = p.Run(map[string]Value{}, nil)
	}
	if err != nil {
		return "error: " + err.Error()
	}
	return describe(&State{}, Args{result})[0].(string)
}

// The expected values are those of Redis, with which test/clients/protocols compares generated scripts.
func TestSemantics(t *testing.T) {
	for script, want := range map[string]string{
		`local a, b = 1, 2 a, b = b, a return a .. b`:                                                 "21",
		`local t, i = {}, 1 t[i], i = 'x', 2 return t[1]`:                                             "x",
		`local n = 0 local function f() n = n + 1 end pcall(error) f() return n`:                      "1",
		`local function f() return 1 end local f = function() return f() + 1 end return f()`:          "2",
		`local function f(n) if n == 0 then return 1 end return n * f(n - 1) end return f(5)`:         "120",
		`local t = {} for i = 1, 3 do t[i] = function() return i end end return t[1]() .. t[3]()`:     "13",
		`local n = 0 repeat local done = n > 1 n = n + 1 until done return n`:                         "3",
		`local function f(...) return select('#', ...) .. #{(...)} end return f(1, nil, nil)`:         "31",
		`local t = {1, 2, 3, a = 1} for k in pairs(t) do t[k] = nil end return #t .. type(next(t))`:   "0nil",
		`local t = {} t[3], t[2], t[1] = 1, 2, 3 table.sort(t) return table.concat(t, ',')`:           "1,2,3",
		`local t = setmetatable({}, {__index = function(_, k) return k * 2 end}) return t[4]`:         "8",
		`return ('010' + 0) .. ' ' .. tonumber('1e3') .. ' ' .. tonumber(' 0x1F ') .. ' ' .. -5 % 3`:  "10 1000 31 1",
		`return 1766752479.123456 .. ' ' .. 1e15 .. ' ' .. 100000 .. ' ' .. 1 / 0`:                    "1766752479.1235 1e+15 100000 inf",
		`return string.format('%f %5s|%-3d|%x %g', '1.5', 'é', 7.9, -1, 1 / 3)`:                       "1.500000    é|7  |ffffffffffffffff 0.333333",
		`return tostring(tonumber('1_0')) .. tostring(tonumber('0b1')) .. ('\255a'):upper():byte(-2)`: "nilnil255",
		`return select(2, pcall(function() error('x') end)) .. select(2, pcall(error, 'y'))`:          "user_script:1: xy",

		// Scripts look for the fields of an error in replies that may be strings.
		`return type(('x').err) .. type(table.unpack) .. type(math.maxinteger)`: "nilnilnil",

		`local a = 1 local function f() a = a + 1 return 0 end return (a + f()) .. (a .. f())`:                          "220",
		`local a = 1 local function f() a = 2 return 0 end return (function() return a + f() end)()`:                    "1",
		`local n, t = 1, {} local function f() n = n + 1 return 'x' end t[n] = f() return next(t) .. next({[n] = f()})`: "23",

		// A wrong branch here would make a script write what it should not.
		`local a = 1 do local a = 2 end return a`:                                                          "1",
		`local n = 0 while n < 5 do n = n + 1 local function f() end break end return n`:                   "1",
		`local n = 0 repeat n = n + 1 break until n > 5 return n`:                                          "1",
		`for i = 1, 5 do if i == 2 then return i end end`:                                                  "2",
		`local s = '' for i = 3, 1, -1 do s = s .. i end return s`:                                         "321",
		`return tostring(2 <= 1) .. tostring('a' < 'b') .. tostring('a' <= 'a') .. tostring('b' <= 'a')`:   "falsetruetruefalse",
		`return assert(#'abc') .. math.max(1, 3, 2) .. math.min(2, 1) .. math.floor(2.5)`:                  "3312",
		`return ('aB'):upper() .. ('aB'):lower() .. ('a.b'):find('.', 1, true) .. ('%.1s%%'):format('xy')`: "ABab2x%",
		`local t = {1, 2, 3} table.remove(t, 1) table.remove(t, 9) t[1.5] = 0 return table.concat(t)`:      "23",
		`return tonumber('ff', 16) .. tostring(tonumber('2', 2)) .. select(-1, 'a', 'b')`:                  "255nilb",
		`return select(2, xpcall(error, function() return 'handled' end))`:                                 "handled",
		`local function f() return 1, 2 end return #{f(), f()}`:                                            "3",
		`local t = {1, 3} table.insert(t, 2, 2) return table.concat(t) .. string.char(65)`:                 "123A",
		`return tostring('a' < 'a') .. math.min(1, 2) .. -1 / 0`:                                           "false1-inf",
	} {
		if got := run(script); got != want {
			t.Errorf("%s\n  got  %q\n  want %q", script, got, want)
		}
	}
}

// These are errors in Redis too. A script must neither continue after one, nor panic.
func TestErrorsCanBeCaught(t *testing.T) {
	for _, script := range []string{
		`return #1`, `return (nil).x`, `return {} + 1`, `return 1 < 'a'`, `local t = {} t[0 / 0] = 1`, `assert(false)`,
		`tonumber('1', 37)`, `next({}, 'x')`, `string.len({})`, `string.char(256)`, `table.concat({{}})`, `table.insert({})`,
		`unpack({}, 1, 9000)`, `('x'):rep(9000):byte(1, -1)`,
		`local t = {} setmetatable(t, {__index = t}) return t.x`,
		`local t = {} setmetatable(t, {__newindex = t}) t.x = 1`,
	} {
		if got := run("return pcall(function() " + script + " end)"); got != "false" {
			t.Errorf("%s: pcall returned %s, want false", script, got)
		}
	}
}

// A script that went on after one of these errors would not mean what it means in Redis.
func TestAbortsCannotBeCaught(t *testing.T) {
	const tooLong, tooSlow = "string is longer than the limit", "exceeded the limit of 1000000 instructions"
	for script, want := range map[string]string{
		`while true do end`:                          tooSlow,
		`repeat until false`:                         tooSlow,
		`for i = 1, 2, 0.0000001 do end`:             tooSlow,
		`table.insert({}, -2e9, 1)`:                  tooSlow,
		`local s = 'x' while true do s = s .. s end`: tooLong,
		`string.rep('x', 1e9)`:                       tooLong,
		`table.concat({1, 2, 3}, ('x'):rep(4e4))`:    tooLong,
		`local function f() f() end f()`:             "nested calls",
		`string.find('aaa', 'a*b')`:                  "string patterns are not supported",
		`string.gsub('a', 'a', 'b')`:                 "string patterns are not supported",
		`cjson.encode({})`:                           "cjson is not supported",
		`string.dump(type)`:                          "string.dump is not supported",
		`table.foreach({}, type)`:                    "table.foreach is not supported",
		`getmetatable('')`:                           "metatable of strings is not supported",
		`return #{1, nil, 3}`:                        "undefined in Lua",
		`local t = {1, 2, 3} t[2] = nil return #t`:   "undefined in Lua",
		`string.rep('x', -3e9)`:                      "only 32-bit integers",

		// These stop at the limit, and so never see the invalid last value.
		`local s = ('x'):rep(4e4) table.concat({s, s, {}})`:          tooLong,
		`local s = ('x'):rep(4e4) string.format('%s%s%d', s, s, {})`: tooLong,

		`local s, t = ('x'):rep(6e4), {} for i = 1, 2000 do t[i] = s .. i end`:                     tooSlow,
		`local s, t = ('x'):rep(6e4), {} for i = 1, 2000 do _, t[i] = pcall(assert, false, s) end`: tooSlow,
		`local s = ('x'):rep(6e4) for i = 1, 2000 do local _ = s < s end`:                          tooSlow,
	} {
		if got := run("pcall(function() " + script + " end)"); !strings.HasPrefix(got, "error: ") || !strings.Contains(got, want) {
			t.Errorf("%s\n  got  %q\n  want an error with %q", script, got, want)
		}
	}
}

// The limit bounds time and memory only if an operation costs more the more work it does.
func TestLargeOperationsCostManySteps(t *testing.T) {
	const budget, size = 1000, 2000
	locals := "local a" + strings.Repeat(", a", 200)
	loop := func(body string) string { return "for i = 1, 50 do " + body + " end" }
	exceedsBudget := func(script string) bool {
		p, _, err := Compile(script)
		if err != nil {
			t.Fatal(err)
		}

		emptied := &Table{}
		for i := range size {
			emptied.put(float64(-i), true)
			emptied.put(float64(-i), nil)
		}
		s := &State{steps: budget, globals: map[string]Value{
			"text":    strings.Repeat("1", size),
			"list":    NewList(slices.Repeat([]Value{""}, size)),
			"emptied": emptied,
		}}
		_ = s.protect(func() { p.main.call(s, nil, nil) })
		return s.steps < 0
	}
	if exceedsBudget(locals + " " + loop("a = text:sub(1, 1) .. #list")) {
		t.Fatal("small operations exceed the budget too")
	}

	for _, script := range []string{
		loop(strings.Repeat("do end ", 100)),
		loop("x = " + strings.Repeat("not ", 100) + "1"),
		loop("x = 1" + strings.Repeat(" + 1", 100)),
		loop("x = nil" + strings.Repeat(" or nil", 100)),
		loop("x = 1" + strings.Repeat(", 1", 200)),
		loop("x" + strings.Repeat(", x", 100) + " = 1"),
		loop(locals),
		locals + " " + loop("x = function() end"),
		"local function f() if false then " + locals + " end end " + loop("f()"),
		loop("x = text == text"),
		loop("x = list[text]"),
		loop("list[text] = 1"),
		loop("x = text + 0"),
		loop("tonumber(text, 2)"),
		loop("text:upper()"),
		loop("text:find('x')"),
		loop("text:find(text)"),
		loop("string.format('%s', text)"),
		loop("string.format('" + strings.Repeat("%%", 100) + "')"),
		loop("unpack(list)"),
		loop("table.concat(list)"),
		loop("table.remove(list, 1)"),
		loop("table.maxn(emptied)"),
		loop("next(emptied)"),
	} {
		if !exceedsBudget(script) {
			t.Errorf("%.80s: it took fewer than %d steps", script, budget)
		}
	}
}

func TestCompileRejects(t *testing.T) {
	for script, want := range map[string]string{
		`break`:                            "no loop to break",
		`::a:: goto a`:                     "neither goto nor labels",
		`return 1e`:                        "",
		`return function() return ... end`: "outside a vararg function",
		`while true do end break`:          "no loop to break",
		`while true do local function f() break end end`: "no loop to break",

		"return 1" + strings.Repeat("+1", 10_000):   "nested more than",
		"type" + strings.Repeat("()", 10_000):       "nested more than",
		strings.Repeat("local a ", maxLocals+1):     "local variables",
		strings.Repeat("do ", 9_000) + "end return": "",
	} {
		if _, _, err := Compile(script); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: got error %v, want one with %q", script, err, want)
		}
	}
}

// The next script may be another client's.
func TestScriptsDoNotShareState(t *testing.T) {
	for _, script := range []string{
		`string.len = 1`, `rawset(string, 'len', 1)`, `setmetatable(math, {})`, `setmetatable('', {})`, `table.insert(table, 1)`,
	} {
		if got := run(script); !strings.HasPrefix(got, "error: ") {
			t.Errorf("%s: got %s, want an error", script, got)
		}
	}
	run(`x, type = 1, 2`)
	if got := run(`return type(x)`); !strings.Contains(got, "nonexistent global variable 'x'") {
		t.Errorf("got %s, want x not to exist", got)
	}
}

// A library function may reject its arguments, but any other panic would close the connection.
func TestLibraryAcceptsAnyArguments(t *testing.T) {
	values := []func() Value{func() Value { return NewList([]Value{2.0, "x"}) }}
	for _, v := range []Value{nil, 0.0, -3.0, 2.0, math.NaN(), 3e9, "", "%5s%", &Function{next}, &Pending{}} {
		values = append(values, func() Value { return v })
	}
	var call func(name string, f *Function, chosen []int)
	call = func(name string, f *Function, chosen []int) {
		args := make([]Value, len(chosen))
		for i, choice := range chosen {
			args[i] = values[choice]()
		}
		defer func() {
			if r := recover(); r != nil {
				t.Fatalf("%s%v: %v", name, args, r)
			}
		}()
		s := &State{steps: 1000}
		_ = s.protect(func() { s.call(f, args...) })
		for choice := 0; choice < len(values) && len(chosen) < 3; choice++ {
			call(name, f, append(chosen, choice))
		}
	}
	for _, library := range []Value{baseLibrary, stringLibrary, baseLibrary.Get("table"), baseLibrary.Get("math")} {
		for _, member := range library.(*Table).fields {
			if f, ok := member.value.(*Function); ok {
				call(member.key.(string), f, nil)
			}
		}
	}
}
