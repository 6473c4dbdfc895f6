package redis

import (
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/frontend/redis/recognize"
)

func deletes(ifAbsent, ifDifferent int64) recognize.SingleKeyScript {
	return recognize.SingleKeyScript{NumArgs: 1, Release: true, Replies: recognize.Replies{ifAbsent, ifDifferent, int64(1)}}
}

var recognisedScripts = map[string]recognize.SingleKeyScript{
	`if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("del",KEYS[1]) else return 0 end`:                                                deletes(0, 0),
	`if ARGV[1] == redis.pcall("GET",KEYS[1]) then return redis.call("UNLINK",KEYS[1]) end return 0`:                                                 deletes(0, 0),
	`local v = redis.call('get', KEYS[1]) if not v or v ~= ARGV[1] then return 0 end redis.call('del', KEYS[1]) return 1`:                            deletes(0, 0),
	`local v = redis.call("GET", KEYS[1]) if v == ARGV[1] then return redis.call("DEL", KEYS[1]) elseif v == false then return -1 else return 0 end`: deletes(-1, 0),
	`local n = 0 for i, key in ipairs(KEYS) do if redis.call("get", key) == ARGV[1] then redis.pcall("del", key) n = n + 1 end end return n`:         deletes(0, 0),
	`if redis.call("get",KEYS[1]) == ARGV[1] then redis.call("del",KEYS[1]) return redis.call("get",KEYS[1]) end`:                                    {NumArgs: 1, Release: true},

	renewScript: {NumArgs: 2, Renew: recognize.TTLArg{Index: 2, Unit: "PX"}, Replies: recognize.Replies{int64(0), int64(0), int64(1)}},
	`if redis.call("GET", KEYS[1]) == ARGV[1] then redis.call("EXPIRE", KEYS[1], ARGV[3]) return true end`: {
		NumArgs: 3, Renew: recognize.TTLArg{Index: 3, Unit: "EX"}, Replies: recognize.Replies{recognize.Matching: int64(1)},
	},
	`if redis.call("GET", KEYS[1]) == ARGV[1] then return redis.call("SET", KEYS[1], ARGV[1], "PXAT", ARGV[2]) end`: {
		NumArgs: 2, Renew: recognize.TTLArg{Index: 2, Unit: "PXAT"}, Replies: setIfEqReplies,
	},

	`local ok = redis.call("SET", KEYS[1], ARGV[1], "NX", "PXAT", ARGV[2]) redis.call("GET", KEYS[1]) return ok`: {
		NumArgs: 2, Acquire: recognize.TTLArg{Index: 2, Unit: "PXAT"}, Replies: setNXReplies,
	},
	`for _, k in ipairs(KEYS) do if redis.call("exists", k) == 1 then return 0 end end
for _, k in ipairs(KEYS) do redis.call("set", k, ARGV[1], "px", ARGV[2]) end return #KEYS`: {
		NumArgs: 2, Acquire: recognize.TTLArg{Index: 2, Unit: "PX"}, Replies: recognize.Replies{int64(1), int64(0), int64(0)},
	},
	`local v = redis.call("GET", KEYS[1])
if not v then redis.call("SET", KEYS[1], ARGV[1], "PX", ARGV[2]) return 1 end
if v == ARGV[1] then redis.call("PEXPIRE", KEYS[1], ARGV[3]) return 2 end`: {
		NumArgs: 3, Acquire: recognize.TTLArg{Index: 2, Unit: "PX"}, Renew: recognize.TTLArg{Index: 3, Unit: "PX"}, Replies: recognize.Replies{int64(1), nil, int64(2)},
	},
}

// similarScripts resemble the recognised ones, but must be interpreted.
var similarScripts = []string{
	`return redis.call("del", KEYS[1])`,
	`if redis.call("get",KEYS[1]) == ARGV[2] then return redis.call("del",KEYS[1]) end`,
	`if redis.call("get",KEYS[1]) == "x" then return redis.call("del",KEYS[1]) end`,
	`if redis.call("get",KEYS[1]) == KEYS[1] then return redis.call("del",KEYS[1]) end`,
	`if redis.call("get",KEYS[1]) ~= ARGV[1] then return redis.call("del",KEYS[1]) end`,
	`if redis.call("get",KEYS[2]) == ARGV[1] then return redis.call("del",KEYS[2]) end`,
	`if redis.call("get",KEYS[1]) == ARGV[1] and ARGV[1] ~= "a" then return redis.call("del",KEYS[1]) end`,
	`if redis.call("get",KEYS[1]) == ARGV[1] then return ARGV[1], redis.call("del",KEYS[1]) end`,
	`if redis.call("get",KEYS[1]) == ARGV[1] then redis.call("del",KEYS[1]) return ARGV[1] end`,
	`if redis.call("get",KEYS[1]) == ARGV[1] then redis.call("pexpire",KEYS[1],5) return 1 end`,
	`if redis.call("get",KEYS[1]) == ARGV[1] then local n = 1 redis.call("del",KEYS[1]) end return n`,
	`local ARGV = {"x"} if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("del",KEYS[1]) end`,
	`local redis = {call = function() return 1 end} if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("del",KEYS[1]) end`,
	`local v = 1 if redis.call("get",KEYS[1]) == ARGV[1] then local v = 2 redis.call("del",KEYS[1]) end return v`,
	`x = redis.call("get",KEYS[1]) if x == ARGV[1] then return redis.call("del",KEYS[1]) end`,
	`while true do end`,
	``,
	`return redis.call("set", KEYS[1], ARGV[1], "PX", ARGV[2])`,
	`return redis.call("set", KEYS[1], ARGV[1], "XX", "PX", ARGV[2])`,
	`return redis.call("set", KEYS[1], ARGV[2], "NX", "PX", ARGV[3])`,
	`return redis.call("set", KEYS[1], ARGV[1], "NX")`,
	`return redis.call("set", KEYS[1], ARGV[1], "NX", "PX", ARGV[2]) or redis.call("get", KEYS[1]) == ARGV[1]`,
	`if redis.call("set", KEYS[1], ARGV[1], "NX", "PX", ARGV[2]) then redis.call("del", KEYS[1]) end`,
	`return redis.call("set", KEYS[1], ARGV[1], "PX", ARGV[2], "XX")`,
	`return redis.call("set", KEYS[1], ARGV[1], "NX", "PX", 5000)`,
	`return redis.call("set", KEYS[1], ARGV[1], "NX", "IFEQ", ARGV[2])`,
	`return redis.call("set", KEYS[1], ARGV[1], "NX", "PX", ARGV[0])`,
	`if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("del",KEYS[1],"other") end`,
	`if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("pexpire",KEYS[1],ARGV[2],"GT") end`,
	`if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("append",KEYS[1],ARGV[2]) end`,
	`if redis.call("get",KEYS[1]) == ARGV[1] then redis.log("del",KEYS[1]) end`,
	`if redis.call("get",KEYS[1],"x") == ARGV[1] then return redis.call("del",KEYS[1]) end`,
	`if redis.call("exists",KEYS[1],"other") == 0 then return redis.call("set",KEYS[1],ARGV[1],"PX",ARGV[2]) end`,
	`if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("del",KEYS[1]) - 1 end`,
	`if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("del",KEYS[1]) + ARGV[2] end`,
	`if redis.call("get",KEYS[1]) == ARGV[1] then local n = 1, redis.call("del","other") return redis.call("del",KEYS[1]) end`,
	`local n = 0 if redis.call("get",KEYS[1]) == ARGV[1] then n = redis.call("del",KEYS[1]), redis.call("del","other") end return n`,
	`local KEYS = 1 if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("del",KEYS[1]) end`,
	`for _, ARGV in ipairs(KEYS) do if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("del",KEYS[1]) end end`,
	`for k in ipairs(KEYS) do if redis.call("get",k) == ARGV[1] then return redis.call("del",k) end end`,
}

func TestClassify(t *testing.T) {
	classified := func(script string) *recognize.SingleKeyScript {
		p, err := compile(script)
		if err != nil {
			t.Fatal(err)
		}
		return p.known
	}
	for script, want := range recognisedScripts {
		if got := classified(script); got == nil || *got != want {
			t.Errorf("%s\n  got %+v, want %+v", script, got, want)
		}
	}
	for _, script := range similarScripts {
		if got := classified(script); got != nil {
			t.Errorf("%s\n  got %+v, want it not to be recognised", script, got)
		}
	}
}

// The script deletes the key if it has a third argument, and otherwise renews it.
func TestRecognisedScriptWithMissingArgument(t *testing.T) {
	const script = `if redis.call('get', KEYS[1]) ~= ARGV[1] then return 0 end
		if ARGV[3] then return redis.call('del', KEYS[1]) end
		return redis.call('pexpire', KEYS[1], ARGV[2])`
	c := newServer(t).connect()
	c.do("SCRIPT", "LOAD", script)
	c.expect("+OK", setNXCommand("a", "x")...)
	c.expect(":1", "EVAL", script, "1", "a", "x", "90000")
	c.expect("x", "GET", "a")
	c.expect(":1", "EVAL", script, "1", "a", "x", "90000", "delete")
	c.expect("$-1", "GET", "a")
}
