package redis

import (
	"fmt"
	"strings"
	"testing"
)

func TestScripts(t *testing.T) {
	for script, want := range map[string]string{
		`return {1, 'two', false, 3.9, {ok = 'fine'}}`:                  "*5\r\n:1\r\n$3\r\ntwo\r\n$-1\r\n:3\r\n+fine\r\n",
		`return ARGV[1] .. '-' .. KEYS[1] .. 7`:                         "$8\r\nargv-k17\r\n",
		`local n = 0 for i = 1, #KEYS do n = n + i end return n`:        ":3\r\n",
		`return redis.call('ping')`:                                     "+PONG\r\n",
		`return redis.error_reply('NO way')`:                            "-NO way\r\n",
		`return redis.pcall('nosuch').err:sub(1, 3)`:                    "$3\r\nERR\r\n",
		`return string.format('%05d', 42) .. table.concat({1, 2}, ',')`: "$8\r\n000421,2\r\n",
		`return string.find('a.b', '.', 1, true)`:                       ":2\r\n",
		// A script cannot use much time or memory, or reach the operating system.
		`local t = {} for i = 1, 8 do local u = {} for j = 1, 100 do u[j] = t end t = u end return t`: "-ERR script reply is larger",
		`while true do end`: "-ERR script:1: script exceeded the limit",
		`while true do pcall(function() while true do end end) end`:                  "-ERR script:1: script exceeded the limit",
		`local s = 'x' while true do s = s .. s end`:                                 "-ERR script:1: string is longer than the limit",
		`return string.rep('x', 1e9)`:                                                "-ERR script:1: string is longer than the limit",
		`local s, t = string.rep('x', 6e4), {} for i = 1, 2000 do t[i] = s .. i end`: "-ERR script:1: script exceeded the limit",
		`local t = {} t[5e6] = 1`:                                                    "-ERR script:1: script exceeded the limit",
		`local t = {[5e6] = 1}`:                                                      "-ERR script:1: script exceeded the limit",
		`local t = {a = {}} t.a[5e6] = 1`:                                            "-ERR script:1: script exceeded the limit",
		`rawset({}, 5e6, 1)`:                                                         "-ERR script:1: script exceeded the limit",
		`table.insert({}, 5e6, 1)`:                                                   "-ERR script:1: script exceeded the limit",
		`local t = {x = {}, [2] = 0} for i = 1, 1000 do t[i] = i end t[#t + 1], t.x[3], t[1e9] = 1, 7, 2 return {#t, t.x[3], t[1e9]}`: "*3\r\n:1001\r\n:7\r\n:2\r\n",
		`local t = {3, 1, 2} table.insert(t, 1, 5) table.remove(t, 2) table.sort(t) return t`:                                         "*3\r\n:1\r\n:2\r\n:5\r\n",
		`return string.format('%1000000000d', 1)`:                    "-ERR script:1: invalid format (width or precision too long)\r\n",
		`return string.find('aaa', 'a*b')`:                           "-ERR script:1: string patterns are not supported; use string.find(s, text, 1, true)\r\n",
		`return type(os) .. type(io) .. type(require) .. type(load)`: "$12\r\nnilnilnilnil\r\n",
		`this is no Lua`: "-ERR Error compiling script",
	} {
		var reply any
		p, err := compile(script)
		if err != nil {
			err = errorReply("ERR Error compiling script")
		} else {
			reply, err = newVM().run(&tx{scripted: true, replyBudget: maxScriptReply}, p, []string{"k1", "k2"}, []string{"argv"})
		}
		if err != nil {
			reply = toErrorReply(err)
		}
		if got := string(appendReply(nil, reply, 2)); !strings.HasPrefix(got, want) {
			t.Errorf("%s\n  got  %q\n  want %q", script, got, want)
		}
	}
}

// The next script that an interpreter runs may be another client's.
func TestScriptsDoNotShareState(t *testing.T) {
	probe := "return {tostring(x), string.len('abc'), ('abc'):len(), type(redis.call), KEYS[1], tostring(_G), tostring(getfenv)}"
	m := newVM()
	run := func(script string) string {
		p, err := compile(script)
		if err != nil {
			t.Fatal(err)
		}
		reply, err := m.run(&tx{scripted: true, replyBudget: maxScriptReply}, p, []string{"k"}, nil)
		if err != nil {
			t.Fatal(err)
		}
		return fmt.Sprint(reply)
	}
	before := run(probe)
	run(`x = 'secret' string.len = function() return 7 end redis.call = 1 KEYS[1] = 'x' table.insert = nil tostring = nil
		local mt = getmetatable('') if mt then mt.__index = {len = string.len} end
		local all = setmetatable({}, {__index = function() return 1 end}) math = all`)
	if after := run(probe); after != before || !strings.Contains(before, "nil 3 3 function k nil nil") {
		t.Errorf("got %s after the other script, want %s", after, before)
	}
}

// BenchmarkScript measures the interpreter on a script as short as a typical release.
func BenchmarkScript(b *testing.B) {
	p, err := compile(`if KEYS[1] == ARGV[1] then return redis.status_reply('OK') else return 0 end`)
	if err != nil {
		b.Fatal(err)
	}
	b.ReportAllocs()
	m := newVM()
	for b.Loop() {
		if _, err := m.run(&tx{scripted: true, replyBudget: maxScriptReply}, p, []string{"k"}, []string{"v"}); err != nil {
			b.Fatal(err)
		}
	}
}
