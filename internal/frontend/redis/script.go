package redis

import (
	"crypto/fips140"
	"crypto/sha1"
	"encoding/hex"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/frontend/redis/lua"
	"github.com/doubledutch-lock/doubledutch/internal/frontend/redis/recognize"
)

// program is a compiled script.
type program struct {
	code     *lua.Program
	known    *recognize.SingleKeyScript // nil unless the script suits the fast path
	perKey   *recognize.PerKeyScript    // nil unless it treats each key independently
	shebang  bool                       // its first line is "#!lua", optionally with flags
	noWrites bool                       // it has the flag no-writes
}

func compile(source string) (*program, error) {
	prog := &program{shebang: strings.HasPrefix(source, "#!")}
	if prog.shebang {
		line, _, found := strings.Cut(source, "\n")
		if !found {
			return nil, errorReply("ERR Invalid script shebang")
		}
		if err := prog.readShebang(strings.Fields(line)); err != nil {
			return nil, err
		}
		source = source[len(line):]
	}

	code, chunk, err := lua.Compile(source)
	if err != nil {
		return nil, errorReply("ERR Error compiling script (new function): " + err.Error())
	}

	prog.code = code
	if !prog.noWrites {
		prog.known = recognize.SingleKey(chunk)
		prog.perKey = recognize.PerKey(chunk)
	}
	return prog, nil
}

func (p *program) readShebang(words []string) error {
	if words[0] != "#!lua" {
		return errorReply(fmt.Sprintf("ERR Unexpected engine in script shebang: %.40s", words[0]))
	}

	for _, option := range words[1:] {
		flags, ok := strings.CutPrefix(option, "flags=")
		if !ok {
			return errorReply(fmt.Sprintf("ERR Unknown lua shebang option: %.40s", option))
		}
		for flag := range strings.SplitSeq(flags, ",") {
			switch flag {
			case "no-writes":
				p.noWrites = true
			case "", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys":
				// These are for states that this server is never in.
			default:
				return errorReply(fmt.Sprintf("ERR Unexpected flag in script shebang: %.40s", flag))
			}
		}
	}
	return nil
}

// scripts is the node's script cache. A client that names an unknown script gets NOSCRIPT, and
// sends the source again.
type scripts struct {
	mu       sync.RWMutex // guards the fields below
	byHash   map[string]*program
	bySource map[string]*program
	bytes    int // the length of all sources
}

// hashOf returns the SHA-1 that names a script. It has no security purpose, so FIPS 140 does not
// apply.
func hashOf(text string) string {
	var sum [sha1.Size]byte
	fips140.WithoutEnforcement(func() { sum = sha1.Sum([]byte(text)) })
	return hex.EncodeToString(sum[:])
}

// count returns the number of cached scripts.
func (s *scripts) count() int {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return len(s.byHash)
}

// load compiles and caches a script, unless it is cached already. A full cache is emptied.
func (s *scripts) load(source string) (*program, error) {
	if prog := s.cached([]byte(source), false); prog != nil {
		return prog, nil
	}

	if len(source) > maxScript {
		return nil, errorReply(fmt.Sprintf("ERR script has %d bytes, and the limit is %d", len(source), maxScript))
	}
	prog, err := compile(source)
	if err != nil {
		return nil, err
	}
	hash := hashOf(source)

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byHash == nil || len(s.byHash) >= maxScripts || s.bytes+len(source) > maxScriptBytes {
		s.byHash = make(map[string]*program)
		s.bySource = make(map[string]*program)
		s.bytes = 0
	}
	s.byHash[hash] = prog
	s.bySource[source] = prog
	s.bytes += len(source)
	return prog, nil
}

// cached returns a script by its lower-case hash or by its source, or nil.
func (s *scripts) cached(script []byte, isHash bool) *program {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if isHash {
		return s.byHash[string(script)]
	}
	return s.bySource[string(script)]
}

// find returns a script by its hash in either case, or nil.
func (s *scripts) find(hash string) *program { return s.cached([]byte(strings.ToLower(hash)), true) }

// flush empties the cache.
func (s *scripts) flush() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.byHash = nil
	s.bySource = nil
}

func scriptCommand(tx *tx, args []string) (any, error) {
	cache := &tx.c.frontend.scripts
	switch strings.ToUpper(args[0]) {
	case "LOAD":
		if len(args) != 2 {
			return nil, errArity("script|load")
		}
		_, err := cache.load(args[1])
		return hashOf(args[1]), err
	case "EXISTS":
		if len(args) < 2 {
			return nil, errArity("script|exists")
		}
		found := make([]any, len(args)-1)
		for i, hash := range args[1:] {
			found[i] = int64(0)
			if cache.find(hash) != nil {
				found[i] = int64(1)
			}
		}
		return found, nil
	case "FLUSH":
		if len(args) > 2 || len(args) == 2 && !strings.EqualFold(args[1], "SYNC") && !strings.EqualFold(args[1], "ASYNC") {
			return nil, errorReply("ERR SCRIPT FLUSH only support SYNC|ASYNC option")
		}
		cache.flush()
		return status("OK"), nil
	}
	return nil, errUnknown("script|" + args[0])
}

// eval returns the handler for EVAL or one of its variants.
func eval(byHash, readOnly bool) func(tx *tx, args []string) (any, error) {
	return func(tx *tx, args []string) (any, error) {
		numKeys, err := parseInt(args[1])
		switch {
		case err != nil:
			return nil, err
		case numKeys < 0:
			return nil, errorReply("ERR Number of keys can't be negative")
		case numKeys > int64(len(args)-2):
			return nil, errorReply("ERR Number of keys can't be greater than number of args")
		case numKeys > maxKeys:
			return nil, errTooManyKeys
		}

		var prog *program
		if cache := &tx.c.frontend.scripts; !byHash {
			prog, err = cache.load(args[0])
		} else if prog = cache.find(args[0]); prog == nil {
			err = errorReply("NOSCRIPT No matching script. Please use EVAL.")
		}
		if err != nil {
			return nil, err
		}

		if readOnly && prog.shebang && !prog.noWrites {
			return nil, errorReply("ERR Can not execute a script with write flag using *_ro command.")
		}
		return tx.script(prog, args[2:2+numKeys], args[2+numKeys:], readOnly || prog.noWrites)
	}
}

var errScriptTime = errorReply("ERR script exceeded the time limit of " + maxScriptTime.String() +
	", and has changed nothing")

// hasScript reports whether a script is part of the transaction.
func (t *tx) hasScript() bool { return !t.scriptStart.IsZero() }

func (t *tx) isOutOfTime() bool { return t.hasScript() && time.Since(t.scriptStart) > maxScriptTime }

// script runs prog within the transaction.
func (t *tx) script(prog *program, keys, argv []string, readOnly bool) (any, error) {
	if t.isOutOfTime() {
		return nil, errScriptTime
	} else if !t.hasScript() {
		t.scriptStart = time.Now()
	}

	// The per-key path commits before the script runs. So it cannot serve a read-only script, nor
	// a MULTI block or a trial, whose writes must stay buffered. A retry has already left that
	// path.
	mayCommitAtOnce := !readOnly && !t.c.multi.open && t.trialOf == nil && !t.retried
	if prog.perKey != nil && mayCommitAtOnce {
		if matched, err := t.applyPerKey(prog.perKey, keys, argv); err != errGeneralPath {
			if err != nil {
				return nil, err
			}
			return (&scriptHost{command: matched.command}).run(prog, keys, argv, &t.replyBudget)
		}
	}

	t.declare(keys...)
	t.scripted = true
	defer func() { t.scripted = false }()
	host := scriptHost{command: func(args []string) (any, error) { return t.command(args, readOnly) }}
	return host.run(prog, keys, argv, &t.replyBudget)
}

// command runs a command of a script.
func (t *tx) command(args []string, readOnly bool) (any, error) {
	if len(args) == 0 {
		return nil, standardError{"ERR Please specify at least one argument for this redis lib call"}
	}

	cmd, err := lookupCommand(strings.ToUpper(args[0]), args[1:])
	switch {
	case t.isOutOfTime():
		return nil, errScriptTime
	case cmd.run == nil:
		return nil, err
	case err != nil:
		return nil, standardError{"ERR Wrong number of args calling Redis command from script"}
	case cmd.scope == writing && readOnly:
		return nil, standardError{"ERR Write commands are not allowed from read-only scripts."}
	case cmd.scope != anywhere && cmd.scope != writing:
		return nil, errorReply("ERR This Redis command is not allowed from script")
	}

	t.usedSignal = false
	reply, err := t.runAtomically(cmd, args[1:])
	if err == nil && t.usedSignal {
		return hideLocalState(reply)
	}
	return reply, err
}
