package redis

import (
	"errors"
	"slices"
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
)

// standardError is an error that Redis raises for the same command. A script can catch only these. It
// is not prepared for any other, and would take the error table of redis.pcall, which is true in Lua,
// for success.
type standardError struct{ errorReply }

func (e standardError) Unwrap() error { return e.errorReply }

var (
	errSyntax     = standardError{"ERR syntax error"}
	errNotInteger = standardError{"ERR value is not an integer or out of range"}
	errWrongType  = standardError{"WRONGTYPE Operation against a key holding the wrong kind of value"}
)

func errArity(command string) error {
	return standardError{errorReply("ERR wrong number of arguments for '" + strings.ToLower(command) + "' command")}
}

func errExpireTime(command string) error {
	return standardError{errorReply("ERR invalid expire time in '" + command + "' command")}
}

// missingCommands are those that a script can call in Redis but not here, apart from data commands.
var missingCommands = strings.Fields(`ASKING EXPIRETIME LASTSAVE LOLWUT MEMORY MIGRATE OBJECT PEXPIRETIME PUBSUB
	RANDOMKEY SLOWLOG SPUBLISH SWAPDB TOUCH WAITAOF`)

// errUnknown starts as in Redis, because libraries probe for newer commands and fall back when they
// see this prefix.
func errUnknown(command string) error {
	reply := errorReply("ERR unknown command '" + command[:min(len(command), 40)] +
		"': this is DoubleDutch, a lock server")
	if slices.Contains(missingCommands, command) {
		return reply
	}
	return standardError{reply}
}

// errDataCommand rejects a command that stores data. Its code is not ERR, which phpredis turns into
// the return value false: a rate limiter built on INCRBY would then silently admit every request.
func errDataCommand(command string) errorReply {
	return errorReply("UNSUPPORTED unknown command '" + command[:min(len(command), 40)] +
		"': this is DoubleDutch, a lock server; send commands that store data to Redis")
}

// abortsMulti reports whether the error of a command ends its MULTI block. Other errors become
// elements of the reply, where the client sees them.
func abortsMulti(err error) bool {
	if reply, ok := errors.AsType[errorReply](err); ok {
		return reply == errScriptTime || strings.HasPrefix(string(reply), "UNSUPPORTED ")
	}
	return isTimeout(err) || errors.Is(err, apierr.ErrGone)
}
