package redis

import (
	"strconv"
	"strings"
	"time"
)

// spec says how a command is called, and what answers it.
type spec struct {
	least, most int // args after its name; -1: any number
	run         func(t *tx, args []string) (any, error)
	scope       scope
}

// scope is where a command can stand.
type scope int

const (
	anywhere   scope = iota
	noScript         // not in a script
	standalone       // neither in a script nor in a transaction
	immediate        // not in a script; within a transaction it is not queued
)

var commands map[string]spec

func init() { // scripts refer to the table by way of the commands that they run
	noCluster := constant(errorReply("ERR This instance has cluster support disabled"))
	commands = map[string]spec{
		"GET": {1, 1, get, anywhere}, "MGET": {1, -1, mget, anywhere}, "GETRANGE": {3, 3, getRange, anywhere}, "SUBSTR": {3, 3, getRange, anywhere},
		"STRLEN": {1, 1, onKey(func(k *key) any { return int64(len(k.displayValue())) }), anywhere},
		"SET":    {2, -1, set, anywhere}, "GETSET": {2, 2, getSet, anywhere}, "SETNX": {2, 2, setNX, anywhere},
		"SETEX": {3, 3, setEx("setex", "EX"), anywhere}, "PSETEX": {3, 3, setEx("psetex", "PX"), anywhere},
		"MSET": {2, -1, mset, anywhere}, "MSETNX": {2, -1, msetNX, anywhere},
		"EXISTS": {1, -1, exists, anywhere}, "TYPE": {1, 1, onKey(func(k *key) any { return k.now.kind() }), anywhere},
		"DEL": {1, -1, del, anywhere}, "UNLINK": {1, -1, del, anywhere}, "DELEX": {1, 3, delEx, anywhere}, "GETDEL": {1, 1, getDel, anywhere},
		"DELIFEQ": {2, 2, func(t *tx, args []string) (any, error) { return t.deleteIf(args[0], args[1], true) }, anywhere},

		"TTL":    {1, 1, onKey(func(k *key) any { return ttlReply(k.now, time.Second) }), anywhere},
		"PTTL":   {1, 1, onKey(func(k *key) any { return ttlReply(k.now, time.Millisecond) }), anywhere},
		"EXPIRE": {2, 3, expire("expire", "EX"), anywhere}, "PEXPIRE": {2, 3, expire("pexpire", "PX"), anywhere},
		"EXPIREAT": {2, 3, expire("expireat", "EXAT"), anywhere}, "PEXPIREAT": {2, 3, expire("pexpireat", "PXAT"), anywhere},
		"PERSIST": {1, 1, persist, anywhere},

		"KEYS": {1, 1, keysCommand, anywhere}, "SCAN": {1, -1, scan, anywhere}, "DBSIZE": {0, 0, dbSize, anywhere},
		"FLUSHDB": {0, 1, flush, anywhere}, "FLUSHALL": {0, 1, flush, anywhere},
		"HEXISTS": {2, 2, hexists, anywhere}, "HGET": {2, 2, hget, anywhere}, "HINCRBY": {3, 3, hincrby, anywhere},
		"LOCK.TOKEN": {2, 2, token, anywhere},
		"SELECT":     {1, 1, selectDatabase, anywhere}, "TIME": {0, 0, now, anywhere}, "PING": {0, 1, ping, anywhere},
		"ECHO":  {1, 1, func(_ *tx, args []string) (any, error) { return args[0], nil }, anywhere},
		"LPUSH": {2, -1, pushOrPublish, anywhere}, "PUBLISH": {2, 2, pushOrPublish, anywhere}, "LLEN": {1, 1, llen, anywhere},
		"BLPOP": {2, -1, blpop, standalone},

		"EVAL": {2, -1, eval, noScript}, "EVALSHA": {2, -1, evalSHA, noScript}, "EVAL_RO": {2, -1, eval, noScript}, "EVALSHA_RO": {2, -1, evalSHA, noScript},
		"SCRIPT": {1, -1, scriptCommand, noScript},

		"MULTI": {0, 0, multi, immediate}, "EXEC": {0, -1, exec, immediate}, "DISCARD": {0, 0, discard, immediate},
		"WATCH": {1, -1, watchKeys, immediate}, "UNWATCH": {0, 0, unwatch, noScript},

		"AUTH": {1, 2, authenticate, noScript}, "HELLO": {0, -1, hello, standalone}, "RESET": {0, 0, reset, immediate}, "QUIT": {0, -1, quit, immediate},
		"CLIENT": {1, -1, clientCommand, noScript}, "INFO": {0, -1, info, noScript}, "CONFIG": {1, -1, config, noScript},
		"COMMAND": constant([]any{}), "ROLE": constant([]any{"master", int64(0), []any{}}), "WAIT": constant(int64(0)),
		"CLUSTER": noCluster, "READONLY": noCluster, "READWRITE": noCluster,
		"SUBSCRIBE": subscription(false), "UNSUBSCRIBE": unsubscription(false), "PSUBSCRIBE": subscription(true), "PUNSUBSCRIBE": unsubscription(true),
	}
}

func constant(reply any) spec {
	return spec{0, -1, func(*tx, []string) (any, error) { return reply, nil }, noScript}
}

// find returns the command that words call, and what is wrong with the call.
func lookupCommand(name string, args []string) (spec, error) {
	s, ok := commands[name]
	if !ok {
		return s, errUnknown(name)
	}
	if len(args) < s.least || s.most >= 0 && len(args) > s.most {
		return s, errArity(name)
	}
	return s, nil
}

func errArity(command string) errorReply {
	return errorReply("ERR wrong number of arguments for '" + strings.ToLower(command) + "' command")
}

// errUnknown begins as in Redis: libraries that see it try another command.
func errUnknown(command string) errorReply {
	return errorReply("ERR unknown command '" + command[:min(len(command), 40)] + "': this is DoubleDutch, a lock server, and no Redis")
}

func errUnsupported(what string) errorReply {
	return errorReply("ERR this is DoubleDutch, a lock server, and no Redis: it does not know " + what)
}

var errSyntax = errorReply("ERR syntax error")

// onKey is a command that returns something about one key.
func onKey(f func(k *key) any) func(t *tx, args []string) (any, error) {
	return func(t *tx, args []string) (any, error) {
		k, err := t.key(args[0])
		if err != nil {
			return nil, err
		}
		return f(k), nil
	}
}

func ping(t *tx, args []string) (any, error) {
	switch {
	case !t.scripted && len(t.c.topics) > 0 && t.c.version == 2: // between messages, the client expects arrays only
		return []any{"pong", strings.Join(args, "")}, nil
	case len(args) == 1:
		return args[0], nil
	}
	return status("PONG"), nil
}

func now(*tx, []string) (any, error) {
	t := time.Now()
	return []any{strconv.FormatInt(t.Unix(), 10), strconv.Itoa(t.Nanosecond() / 1000)}, nil
}

// selectDatabase is SELECT. All databases have the same keys.
func selectDatabase(_ *tx, args []string) (any, error) {
	_, err := parseInt(args[0])
	return status("OK"), err
}

// token is LOCK.TOKEN key value, which Redis does not have: the fencing token of the hold with that value, or with that field of a hash.
func token(t *tx, args []string) (any, error) {
	k, err := t.key(args[0])
	if err != nil || !k.now.exists || k.foreign || k.now.text != args[1] {
		return nil, err
	}
	if v := k.before; v.exists && v.text == k.now.text && v.hash == k.now.hash {
		return int64(k.token), nil
	}
	if t.scripted {
		return nil, errNoToken
	}
	return newToken{k, args[1]}, nil
}

var errNoToken = errorReply("ERR the lock gets its token when the script is over; ask for it with a command of its own")

// newToken is the answer of LOCK.TOKEN about a key that the same transaction takes. It is known when the transaction is over.
type newToken struct {
	key   *key
	value string
}

func (n newToken) known() any {
	if !n.key.now.exists || n.key.now.text != n.value {
		return nil // a later command has changed it again
	}
	return int64(n.key.token)
}
