package redis

import (
	"errors"
	"math"
	"strconv"
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/frontend/redis/lua"
)

// This file has the table "redis" of scripts, and converts between replies and Lua values.

// scriptHost is what one run of a script uses outside of Lua.
type scriptHost struct {
	command func(args []string) (any, error)
	resp3   bool  // the script has called redis.setresp(3)
	failure error // of the command that aborted the script
}

// run interprets a script. An error that the script returns is a reply, and only one that it
// raises is an error. The reply's size is deducted from budget.
func (h *scriptHost) run(prog *program, keys, argv []string, budget *int) (any, error) {
	globals := map[string]lua.Value{"redis": redisLibrary, "KEYS": stringList(keys), "ARGV": stringList(argv)}
	result, err := prog.code.Run(globals, h)
	if h.failure != nil {
		return nil, h.failure
	}

	if raised, ok := err.(*lua.Error); ok {
		if table, ok := raised.Value.(*lua.Table); ok {
			if text, ok := table.Get("err").(string); ok {
				return nil, errorReply(text)
			}
		}
		return nil, errorReply("ERR " + raised.Error())
	}
	return h.fromLua(result, 0, budget)
}

func stringList(args []string) *lua.Table {
	values := make([]lua.Value, len(args))
	for i, arg := range args {
		values[i] = arg
	}
	return lua.NewList(values)
}

var redisLibrary = lua.NewLibrary("redis", map[string]lua.Value{
	"call":  func(s *lua.State, args lua.Args) []lua.Value { return callCommand(s, args, true) },
	"pcall": func(s *lua.State, args lua.Args) []lua.Value { return callCommand(s, args, false) },
	"status_reply": func(s *lua.State, args lua.Args) []lua.Value {
		return replyTable(s, args, "ok", func(text string) string { return text })
	},
	"error_reply": func(s *lua.State, args lua.Args) []lua.Value { return replyTable(s, args, "err", withErrorCode) },
	"sha1hex": func(s *lua.State, args lua.Args) []lua.Value {
		text := s.StringArg(args, 1)
		s.Charge(8 * len(text))
		return []lua.Value{hashOf(text)}
	},
	"setresp": func(s *lua.State, args lua.Args) []lua.Value {
		version := s.NumberArg(args, 1)
		if version != 2 && version != 3 {
			s.Raisef("RESP version must be 2 or 3.")
		}
		s.Host.(*scriptHost).resp3 = version == 3
		return nil
	},

	// Every write is replicated, and the server log is not for clients to write to.
	"replicate_commands": func(*lua.State, lua.Args) []lua.Value { return []lua.Value{true} },
	"set_repl":           func(*lua.State, lua.Args) []lua.Value { return nil },
	"log":                func(*lua.State, lua.Args) []lua.Value { return nil },

	"acl_check_cmd": nil,
	"breakpoint":    nil,
	"debug":         nil,

	"LOG_DEBUG":         0.0,
	"LOG_VERBOSE":       1.0,
	"LOG_NOTICE":        2.0,
	"LOG_WARNING":       3.0,
	"REPL_NONE":         0.0,
	"REPL_AOF":          1.0,
	"REPL_SLAVE":        2.0,
	"REPL_REPLICA":      2.0,
	"REPL_ALL":          3.0,
	"REDIS_VERSION":     redisVersion,
	"REDIS_VERSION_NUM": float64(redisVersionNumber),
})

// replyTable implements redis.status_reply and redis.error_reply.
func replyTable(s *lua.State, args lua.Args, field string, format func(string) string) []lua.Value {
	s.RequireKnown(args...)
	text, ok := args.At(1).(string)
	if !ok || len(args) != 1 {
		return []lua.Value{lua.NewRecord("err", "ERR wrong number or type of arguments")}
	}
	s.Charge(commandBytes + len(text))
	return []lua.Value{lua.NewRecord(field, format(text))}
}

func withErrorCode(text string) string {
	text = strings.TrimPrefix(text, "-")
	if !strings.Contains(text, " ") {
		return "ERR " + text
	}
	return text
}

// callCommand implements redis.call, which raises errors, and redis.pcall, which returns them.
// An error that Redis would not have raised ends the script in either case.
func callCommand(s *lua.State, luaArgs lua.Args, raise bool) []lua.Value {
	s.RequireKnown(luaArgs...)
	host := s.Host.(*scriptHost)

	args, err := commandArgs(luaArgs)
	var reply any
	if err == nil {
		for _, arg := range args {
			s.Charge(len(arg))
		}
		reply, err = host.command(args)
	}
	if err == nil {
		return []lua.Value{host.toLua(s, reply)}
	}

	table := lua.NewRecord("err", string(toErrorReply(err)))
	_, catchable := errors.AsType[standardError](err)
	s.Charge(commandBytes)
	switch {
	case !catchable:
		host.failure = err
		s.Abort(table)
	case raise:
		s.Raise(table)
	}
	return []lua.Value{table}
}

func commandArgs(values lua.Args) ([]string, error) {
	args := make([]string, len(values))
	for i, v := range values {
		switch v := v.(type) {
		case string:
			args[i] = v
		case float64:
			args[i] = strconv.FormatFloat(v, 'g', -1, 64)
			if math.Abs(v) >= 1 && math.Abs(v) < 1e17 {
				args[i] = strconv.FormatFloat(v, 'f', -1, 64)
			}
		default:
			return nil, standardError{"ERR Lua redis lib command arguments must be strings or integers"}
		}
	}
	return args, nil
}

// toLua converts a command's reply into a Lua value, as Redis does.
func (h *scriptHost) toLua(s *lua.State, reply any) lua.Value {
	switch r := reply.(type) {
	case string:
		s.Charge(len(r))
		return r
	case int64:
		return float64(r)
	case status:
		s.Charge(commandBytes)
		return lua.NewRecord("ok", string(r))
	case []any:
		values := make([]lua.Value, len(r))
		for i, element := range r {
			values[i] = h.toLua(s, element)
		}
		return s.NewTable(values)
	case pendingToken:
		return &lua.Pending{
			Reason: "a new fencing token is assigned when the script commits, so the script can only return it",
			Data:   r,
		}
	case localNumber:
		return &lua.Pending{Reason: localReason, Data: int64(r)}
	}

	if h.resp3 {
		return nil
	}
	return false
}

var (
	errReplyTooDeep  = errorReply("ERR script reply is nested more than " + strconv.Itoa(maxReplyDepth) + " levels deep")
	errReplyTooLarge = errorReply("ERR script reply is larger than " + strconv.Itoa(maxScriptReply>>20) + " MiB")
)

// fromLua converts a script's result into a reply, as Redis does. It deducts the reply's size from
// budget: tables that refer to each other can stand for an exponentially larger reply.
func (h *scriptHost) fromLua(v lua.Value, depth int, budget *int) (any, error) {
	text, _ := v.(string)
	*budget -= len(text) + argOverhead
	if *budget < 0 {
		return nil, errReplyTooLarge
	}

	switch v := v.(type) {
	case string:
		return v, nil
	case float64:
		return lua.ToInteger(v), nil
	case bool:
		if h.resp3 {
			return v, nil
		} else if v {
			return int64(1), nil
		}
	case *lua.Pending:
		return v.Data, nil
	case *lua.Table:
		return h.fromTable(v, depth, budget)
	}
	return nil, nil
}

func (h *scriptHost) fromTable(table *lua.Table, depth int, budget *int) (any, error) {
	if text, ok := table.Get("err").(string); ok {
		*budget -= len(text)
		return errorReply(text), nil
	}
	if text, ok := table.Get("ok").(string); ok {
		*budget -= len(text)
		return status(text), nil
	}

	for _, form := range []string{"double", "big_number", "verbatim_string", "map", "set"} {
		if table.Get(form) != nil {
			return nil, errorReply("UNSUPPORTED a script cannot return {" + form +
				"=...}: this is DoubleDutch, a lock server")
		}
	}
	if depth > maxReplyDepth {
		return nil, errReplyTooDeep
	}

	list := []any{}
	for i := 1.0; table.Get(i) != nil; i++ {
		element, err := h.fromLua(table.Get(i), depth+1, budget)
		if err != nil {
			return nil, err
		}
		list = append(list, element)
	}
	return list, nil
}
