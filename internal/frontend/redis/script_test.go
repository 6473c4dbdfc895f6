package redis

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestScripts(t *testing.T) {
	for script, want := range map[string]string{
		`return {1, 'two', false, 3.9, {ok = 'fine'}}`:                  "*5\r\n:1\r\n$3\r\ntwo\r\n$-1\r\n:3\r\n+fine\r\n",
		`return ARGV[1] .. '-' .. KEYS[1] .. 7`:                         "$8\r\nargv-k17\r\n",
		`local n = 0 for i = 1, #KEYS do n = n + i end return n`:        ":3\r\n",
		`return redis.call('ping')`:                                     "+PONG\r\n",
		`return redis.error_reply('NO way')`:                            "-NO way\r\n",
		`return redis.pcall('lindex').err:sub(1, 3)`:                    "$3\r\nERR\r\n",
		`return string.format('%05d', 42) .. table.concat({1, 2}, ',')`: "$8\r\n000421,2\r\n",
		`return string.find('a.b', '.', 1, true)`:                       ":2\r\n",
		// Nothing that a script does takes long, or much memory, or reaches the system.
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
			reply, err = newVM().run(&tx{scripted: true}, p, []string{"k1", "k2"}, []string{"argv"})
		}
		if err != nil {
			reply = toErrorReply(err)
		}
		if got := string(appendReply(nil, reply, 2)); !strings.HasPrefix(got, want) {
			t.Errorf("%s\n  %q\n  want %q", script, got, want)
		}
	}
}

// TestScriptsLeaveNothing: the next script, which may be that of another client, finds all as it was.
func TestScriptsLeaveNothing(t *testing.T) {
	look := "return {tostring(x), string.len('abc'), ('abc'):len(), type(redis.call), KEYS[1], tostring(_G), tostring(getfenv)}"
	m := newVM()
	run := func(script string) string {
		p, err := compile(script)
		if err != nil {
			t.Fatal(err)
		}
		reply, err := m.run(&tx{scripted: true}, p, []string{"k"}, nil)
		if err != nil {
			t.Fatal(err)
		}
		return fmt.Sprint(reply)
	}
	before := run(look)
	run(`x = 'secret' string.len = function() return 7 end redis.call = 1 KEYS[1] = 'x' table.insert = nil tostring = nil
		local mt = getmetatable('') if mt then mt.__index = {len = string.len} end
		local all = setmetatable({}, {__index = function() return 1 end}) math = all`)
	if after := run(look); after != before || !strings.Contains(before, "nil 3 3 function k nil nil") {
		t.Errorf("before %s, after %s", before, after)
	}
}

// BenchmarkScript is the release of most lock libraries, without the lock.
func BenchmarkScript(b *testing.B) {
	p, err := compile(`if KEYS[1] == ARGV[1] then return redis.status_reply('OK') else return 0 end`)
	if err != nil {
		b.Fatal(err)
	}
	b.ReportAllocs()
	for b.Loop() {
		if _, err := vmPool.Get().(*vm).run(&tx{scripted: true}, p, []string{"k"}, []string{"v"}); err != nil {
			b.Fatal(err)
		}
	}
}

func TestMetadata(t *testing.T) {
	for _, text := range []string{"", "plain", "ADDED:2026-12-18T10:00:00@host", "\x00\xff", `"quoted"`, " blanks ", "two\nlines", "ü🔒", `back\slash`} {
		for _, v := range []value{{text: text}, {text: text, hash: true}} {
			if got, ours := parseMetadata(v.metadata()); !ours || got != v {
				t.Errorf("%+v becomes %+v", v, got)
			}
		}
	}
	if _, ours := parseMetadata("something else"); ours {
		t.Error("the hold of another protocol is taken for one of this")
	}
}

func TestNotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n auxKeys
		n.write("a", value{exists: true, text: "1", ttl: 20 * time.Second})
		n.write("b", value{exists: true, text: "2", ttl: time.Hour})
		time.Sleep(19 * time.Second)
		if got, want := n.read("a"), (value{exists: true, text: "1", ttl: time.Second}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
		time.Sleep(time.Second)
		if got := n.read("a"); got.exists {
			t.Errorf("%+v has expired", got)
		}
		n.write("b", value{})
		if got := n.read("b"); got.exists {
			t.Errorf("%+v was deleted", got)
		}
		for i := range 3 * maxAuxKeys {
			n.write(strconv.Itoa(i), value{exists: true, ttl: time.Hour})
		}
		if len(n.byName) > maxAuxKeys {
			t.Errorf("there are %d notes", len(n.byName))
		}
	})
}

func TestAskingAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a asking
		w, began := wanted{"db", "mine"}, time.Now()
		first, away := a.take(w)
		if away != 0 {
			t.Errorf("a new client was away for %v", away)
		}
		time.Sleep(firstStay)
		a.keep(w, first)
		time.Sleep(askedAgain)
		if got, away := a.take(w); !got.Equal(began) || away != askedAgain {
			t.Errorf("%v is taken for %v, and %v for %v", began, got, askedAgain, away)
		}
		if got, _ := a.take(w); !got.Equal(time.Now()) {
			t.Error("two clients with the same value come back to one place")
		}
		a.keep(w, began)
		for i := range 3 * maxAsking {
			a.keep(wanted{"db", strconv.Itoa(i)}, began)
		}
		if n := len(a.newer) + len(a.older); n > 2*maxAsking {
			t.Errorf("%d clients are remembered", n)
		}
		if got, _ := a.take(w); got.Equal(began) {
			t.Error("a client is remembered for ever")
		}
	})
}

// TestStay: whoever comes back stands in the queue for longer than it was away, as far as a client can be kept waiting.
func TestStay(t *testing.T) {
	for away, want := range map[time.Duration][2]time.Duration{
		0: {firstStay, firstStay}, 1: {firstStay, firstStay}, time.Hour: {longestStay, longestStay}, 80 * time.Millisecond: {120 * time.Millisecond, 200 * time.Millisecond},
	} {
		for range 100 {
			if got := stay(away); got < want[0] || got > want[1] {
				t.Errorf("after %v it stays for %v", away, got)
			}
		}
	}
}

// FuzzReadCommand: whatever a client sends is a command, a refusal or too short, and nothing is read beyond it.
func FuzzReadCommand(f *testing.F) {
	for _, s := range []string{"PING\r\n", "*2\r\n$3\r\nGET\r\n$1\r\na\r\n*1\r\n", "*-1\r\n", "*1\r\n$99999999\r\n", "*1\r\n:1\r\n", "\r\n"} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		in := bytes.NewReader(b)
		args, err := readCommand(bufio.NewReaderSize(in, 16))
		if bad := errProtocol(""); err != nil && args != nil && !errors.As(err, &bad) {
			t.Fatalf("%q: %q and %v", b, args, err)
		}
		size := 0
		for _, w := range args {
			size += len(w)
		}
		if size > len(b) {
			t.Fatalf("%q: %q", b, args)
		}
	})
}
