package redis

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// value is what a key has: a string, or a hash with one field, whose name is the text and whose value is a count.
type value struct {
	exists bool
	hash   bool
	text   string
	count  int
	ttl    time.Duration // of its lifetime; 0: it has none
}

// key is a lock as a command sees it.
type key struct {
	before, now value
	touched     bool // a command has set the lifetime, so that it counts from now
	// Of the hold behind it:
	foreign   bool   // a client of another protocol has it, or a delay blocks it
	contended bool   // see isContended
	lock      string // the key that stands for the hold
	session   string // of a hash: its holds, as many as it counts, share a session
	token     uint64
	group     int    // how many keys were taken together, by a server of an older version
	holder    string // the identity of the client that has it
}

// tx is one run of a command, of a script or of a transaction. It reads keys when they are first asked for, and changes them in the end.
type tx struct {
	c        *client
	keys     map[string]*key
	scripted bool     // a script runs the commands
	declared []string // the keys that the script has named
	// In a transaction or script: the keys that its present command has changed, as they were before. Otherwise nil.
	kept map[string]key
	// What was taken, until the answer is delivered.
	grants []*command.Acquire
}

var (
	errWrongType = errorReply("WRONGTYPE Operation against a key holding the wrong kind of value")
	errForeign   = errorReply("LOCKED a client of another protocol holds this lock; only that client can change it, or an operator (doubledutch break)")
	// errChanged: a key has another holder by now. The command runs again.
	errChanged = errors.New("a key has changed")
)

// isAuxKey reports whether a key is not a lock, but a note that this node keeps for a while.
func isAuxKey(name string) bool {
	return strings.HasPrefix(name, latchPrefix) || strings.HasPrefix(name, signalPrefix)
}

// key returns a key that the command reads.
func (t *tx) key(name string) (*key, error) {
	if k := t.keys[name]; k != nil {
		return k, nil
	}
	if isAuxKey(name) {
		k := &key{before: t.c.frontend.auxKeys.read(name)}
		k.now = k.before
		t.keys[name] = k
		return k, nil
	}
	if err := t.c.svc.CheckName(t.c.conn, name); err != nil {
		return nil, err
	}
	k := &key{}
	err := t.c.svc.ReadLock(t.c.conn, name, func(table *locktable.Table, now locktable.Time) {
		k.read(table, name, now)
		t.readDeclared(table, now)
	})
	if err != nil {
		return nil, err
	}
	k.now = k.before
	t.keys[name] = k
	return k, nil
}

// readDeclared reads the other keys that a script has named, since each reading may take a question to the leader.
func (t *tx) readDeclared(table *locktable.Table, now locktable.Time) {
	canRead := t.c.svc.CanRead(t.c.conn.Caller())
	for _, name := range t.declared {
		if t.keys[name] == nil && !isAuxKey(name) && canRead(name) {
			k := &key{}
			k.read(table, name, now)
			k.now = k.before
			t.keys[name] = k
		}
	}
	t.declared = nil
}

func (k *key) read(t *locktable.Table, name string, now locktable.Time) {
	g := t.Summary(name)
	k.contended = isContended(g.Waiters, g.Metadata)
	if g.Holders == 0 {
		if k.foreign = g.BlockedUntil > now; k.foreign {
			k.before = value{exists: true, ttl: g.BlockedUntil.Sub(now)}
		}
		return
	}
	if g.Deadline <= now {
		return
	}
	v, ours := parseMetadata(g.Metadata)
	if k.before = v; v.hash {
		k.before.count = g.Holders
	}
	if k.before.exists = true; !isPersistent(g.TTL) {
		k.before.ttl = g.Deadline.Sub(now)
	}
	k.lock, k.session, k.token, k.group = g.Key.Reveal(), g.Session, g.Token, g.Set
	k.holder, _ = locktable.SplitOwner(g.Owner)
	k.foreign = !ours || v.hash != (k.session != "")
}

// hasValue reports whether text is the value of the key. A client that knows it counts as the one that has set it.
func (k *key) hasValue(text string) bool {
	return k.now.exists && !k.foreign && !k.now.hash && k.now.text == text
}

// displayValue is the value that everybody may read. For a lock of another protocol, or a hash, it is a text that proves nothing.
func (k *key) displayValue() string {
	if k.now.exists && (k.foreign || k.now.hash) {
		return "held with the token " + strconv.FormatUint(k.token, 10)
	}
	return k.now.text
}

// The metadata of a hold begins with these words. Then comes the value, in quotes if it is not plain text.
const stringPrefix, hashPrefix = "redis value ", "redis holder "

func (v value) metadata() string {
	prefix := stringPrefix
	if v.hash {
		prefix = hashPrefix
	}
	if isPlainText(v.text) {
		return prefix + v.text
	}
	return prefix + quote(v.text)
}

func parseMetadata(metadata string) (v value, ours bool) {
	if text, ok := strings.CutPrefix(metadata, stringPrefix); ok {
		return value{text: unquote(text)}, true
	}
	text, ok := strings.CutPrefix(metadata, hashPrefix)
	return value{text: unquote(text), hash: ok}, ok
}
