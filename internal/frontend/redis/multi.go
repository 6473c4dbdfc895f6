package redis

import (
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// transaction has the commands since MULTI, and the keys of WATCH. The commands run in one tx, like those of a script: either all changes
// are made or, if one is refused, none.
type transaction struct {
	open    bool
	aborted bool // a command was refused, so that EXEC will be
	over    bool // EXEC runs, maybe more than once
	queued  []call
	size    int
	watched map[string]stamp
}

// call is a command with what it is called for.
type call struct {
	spec
	args []string
}

// stamp identifies the state of a key. Every change gives it a new one, even if the key has its old value again.
type stamp struct {
	token, past uint64 // of the hold, and of the newest that has ended
	holders     int
	deadline    locktable.Time
}

var errNested = errorReply("ERR MULTI calls can not be nested")

func multi(t *tx, _ []string) (any, error) {
	if t.c.transaction.open {
		return nil, errNested
	}
	t.c.transaction.open = true
	return status("OK"), nil
}

func discard(t *tx, _ []string) (any, error) {
	if !t.c.transaction.open {
		return nil, errorReply("ERR DISCARD without MULTI")
	}
	t.c.transaction = transaction{}
	return status("OK"), nil
}

// queue keeps a command for EXEC, unless it was refused.
func (c *client) queue(s spec, args []string, refused error) (any, error) {
	x := &c.transaction
	if refused == nil && s.scope == standalone {
		refused = errorReply("ERR Command not allowed inside a transaction")
	}
	if refused != nil {
		return nil, refused
	}
	for _, arg := range args {
		x.size += len(arg)
	}
	if len(x.queued) >= maxQueued || x.size > maxRequest {
		return nil, errorReply("ERR this transaction is longer than the server takes")
	}
	x.queued = append(x.queued, call{s, args})
	return status("QUEUED"), nil
}

// exec is EXEC. Its answer is nil if a key has changed that the client watches.
func exec(t *tx, args []string) (any, error) {
	x := &t.c.transaction
	x.over = true
	switch {
	case len(args) > 0:
		return nil, errorReply("EXECABORT Transaction discarded because of: wrong number of arguments for 'exec' command")
	case !x.open:
		x.over = false
		return nil, errorReply("ERR EXEC without MULTI")
	}
	if x.aborted {
		return nil, errorReply("EXECABORT Transaction discarded because of previous errors.")
	}
	if same, err := t.unchanged(x.watched); err != nil || !same {
		return nullArray{}, err
	}
	replies := make([]any, len(x.queued))
	for i, q := range x.queued {
		reply, err := t.runAtomically(q.spec, q.args)
		if err != nil {
			reply = toErrorReply(err)
		}
		replies[i] = reply
	}
	return replies, nil
}

// parseInt runs one of several commands. If it is refused, it changes nothing.
func (t *tx) runAtomically(s spec, args []string) (any, error) {
	outer := t.kept // of the script that calls this command, if a transaction runs that
	t.kept = make(map[string]key)
	reply, err := s.run(t, args)
	kept := t.kept
	t.kept = outer
	for name, before := range kept {
		if err != nil {
			*t.keys[name] = before
		} else {
			t.keep(name, &before)
		}
	}
	return reply, err
}

// keep remembers how a key is before the present command changes it.
func (t *tx) keep(name string, k *key) {
	if _, changed := t.kept[name]; t.kept != nil && !changed {
		t.kept[name] = *k
	}
}

func watchKeys(t *tx, args []string) (any, error) {
	if t.c.transaction.open {
		return nil, errorReply("ERR WATCH inside MULTI is not allowed")
	}
	if len(t.c.transaction.watched)+len(args) > maxKeys {
		return nil, errorReply("ERR this client watches too many keys")
	}
	stamps, err := t.stamps(args)
	if err != nil {
		return nil, err
	}
	if t.c.transaction.watched == nil {
		t.c.transaction.watched = stamps
		return status("OK"), nil
	}
	for name, s := range stamps {
		if _, ok := t.c.transaction.watched[name]; !ok {
			t.c.transaction.watched[name] = s
		}
	}
	return status("OK"), nil
}

func unwatch(t *tx, _ []string) (any, error) {
	if !t.c.transaction.open {
		t.c.transaction.watched = nil
	}
	return status("OK"), nil
}

// unchanged reports whether no key has changed since the client began to watch it.
func (t *tx) unchanged(watched map[string]stamp) (bool, error) {
	if len(watched) == 0 {
		return true, nil
	}
	names := make([]string, 0, len(watched))
	for name := range watched {
		names = append(names, name)
	}
	stamps, err := t.stamps(names)
	if err != nil {
		return false, err
	}
	for name, s := range stamps {
		if s != watched[name] {
			return false, nil
		}
	}
	return true, nil
}

// stamps reads how keys stand. It reads their values with that, so that the commands see them as they were then.
func (t *tx) stamps(names []string) (map[string]stamp, error) {
	stamps := make(map[string]stamp, len(names))
	t.declared = names
	for _, name := range names {
		if err := t.c.svc.CheckName(t.c.conn, name); err != nil {
			return nil, err
		}
		if !t.c.svc.CanRead(t.c.conn.Caller())(name) {
			return nil, t.c.svc.Require(t.c.conn.Caller(), "look", name)
		}
	}
	err := t.c.svc.Read(t.c.conn, func(table *locktable.Table, now locktable.Time) {
		for _, name := range names {
			stamps[name] = stampOf(table, name, now)
		}
		t.readDeclared(table, now)
	})
	return stamps, err
}

func stampOf(t *locktable.Table, name string, now locktable.Time) (s stamp) {
	if past := t.History(name, 1); len(past) > 0 {
		s.past = past[0].Token
	}
	if g := t.Summary(name); g.Holders > 0 && g.Deadline > now {
		s.token, s.holders, s.deadline = g.Token, g.Holders, g.Deadline
	}
	return s
}
