package redis

import (
	"testing"
	"time"
)

func TestUsualScripts(t *testing.T) {
	deletes := func(gone, others int64) *knownScript { return &knownScript{replies: [3]any{gone, others, int64(1)}} }
	for script, want := range map[string]*knownScript{
		`if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("del",KEYS[1]) else return 0 end`:                                                deletes(0, 0),
		`if ARGV[1] == redis.pcall("GET",KEYS[1]) then return redis.call("UNLINK",KEYS[1]) end return 0`:                                                 deletes(0, 0),
		`local v = redis.call('get', KEYS[1]) if not v or v ~= ARGV[1] then return 0 end redis.call('del', KEYS[1]) return 1`:                            deletes(0, 0),
		`local v = redis.call("GET", KEYS[1]) if v == ARGV[1] then return redis.call("DEL", KEYS[1]) elseif v == false then return -1 else return 0 end`: deletes(-1, 0),
		`local n = 0 for i, key in ipairs(KEYS) do if redis.call("get", key) == ARGV[1] then redis.pcall("del", key) n = n + 1 end end return n`:         deletes(0, 0),
		`if redis.call("GET", KEYS[1]) == ARGV[1] then return redis.call("PEXPIRE", KEYS[1], ARGV[2]) else return 0 end`:                                 {2, time.Millisecond, [3]any{int64(0), int64(0), int64(1)}},
		`if redis.call("GET", KEYS[1]) == ARGV[1] then redis.call("EXPIRE", KEYS[1], ARGV[3]) return true end`:                                           {3, time.Second, [3]any{nil, nil, int64(1)}},
		// What looks alike, and is something else.
		`return redis.call("del", KEYS[1])`:                                                                                                nil,
		`if redis.call("get",KEYS[1]) == ARGV[2] then return redis.call("del",KEYS[1]) end`:                                                nil,
		`if redis.call("get",KEYS[1]) == "x" then return redis.call("del",KEYS[1]) end`:                                                    nil,
		`if redis.call("get",KEYS[1]) == KEYS[1] then return redis.call("del",KEYS[1]) end`:                                                nil,
		`if redis.call("get",KEYS[1]) ~= ARGV[1] then return redis.call("del",KEYS[1]) end`:                                                nil,
		`if redis.call("get",KEYS[2]) == ARGV[1] then return redis.call("del",KEYS[2]) end`:                                                nil,
		`if redis.call("get",KEYS[1]) == ARGV[1] then redis.call("del",KEYS[1]) return redis.call("get",KEYS[1]) end`:                      nil,
		`if redis.call("get",KEYS[1]) == ARGV[1] and ARGV[1] ~= "a" then return redis.call("del",KEYS[1]) end`:                             nil,
		`if redis.call("get",KEYS[1]) == ARGV[1] then return ARGV[1], redis.call("del",KEYS[1]) end`:                                       nil,
		`if redis.call("get",KEYS[1]) == ARGV[1] then redis.call("del",KEYS[1]) return ARGV[1] end`:                                        nil,
		`if redis.call("get",KEYS[1]) == ARGV[1] then redis.call("pexpire",KEYS[1],5) return 1 end`:                                        nil,
		`if redis.call("get",KEYS[1]) == ARGV[1] then local n = 1 redis.call("del",KEYS[1]) end return n`:                                  nil,
		`local ARGV = {"x"} if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("del",KEYS[1]) end`:                             nil,
		`local redis = {call = function() return 1 end} if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("del",KEYS[1]) end`: nil,
		`local v = 1 if redis.call("get",KEYS[1]) == ARGV[1] then local v = 2 redis.call("del",KEYS[1]) end return v`:                      nil,
		`x = redis.call("get",KEYS[1]) if x == ARGV[1] then return redis.call("del",KEYS[1]) end`:                                          nil,
		`while true do end`: nil,
		``:                  nil,
	} {
		p, err := compile(script)
		if err != nil {
			t.Fatal(err)
		}
		switch got := p.knownScript; {
		case (got == nil) != (want == nil):
			t.Errorf("%s\n  got %v, want %v", script, got, want)
		case got != nil && *got != *want:
			t.Errorf("%s\n  got %v, want %v", script, *got, *want)
		}
	}
}
