package redis

import (
	"fmt"
	"strconv"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// multiState holds the commands since MULTI and the keys of WATCH. EXEC runs the commands in one
// transaction.
type multiState struct {
	open     bool // MULTI has been called
	aborted  bool // a command was rejected, so EXEC will fail
	executed bool // EXEC has run; the state is kept while it may be retried
	queued   []queuedCommand
	size     int // bytes in the arguments of queued
	numArgs  int
	watched  map[string]*command.TxnLock // the condition that each key is unchanged
}

type queuedCommand struct {
	spec
	args []string
}

var errMultiTooLong = errorReply(fmt.Sprintf("ERR transaction exceeds the limit of %d commands or %d KiB", maxQueued, maxRequest>>10))

// queue saves a command for EXEC. If err is not nil, the command was rejected, and EXEC will fail.
func (m *multiState) queue(cmd spec, args []string, err error) (any, error) {
	m.numArgs += len(args)
	for _, arg := range args {
		m.size += len(arg)
	}
	switch {
	case err != nil:
	case cmd.scope == standalone:
		err = errorReply("ERR Command not allowed inside a transaction")
	case len(m.queued) >= maxQueued || m.size > maxRequest || m.numArgs > protoMaxArgs:
		err = errMultiTooLong
	default:
		m.queued = append(m.queued, queuedCommand{cmd, args})
		return status("QUEUED"), nil
	}
	m.aborted = true
	return nil, err
}

func multi(t *tx, _ []string) (any, error) {
	if t.c.multi.open {
		return nil, errorReply("ERR MULTI calls can not be nested")
	}
	t.c.multi.open = true
	return status("OK"), nil
}

func discard(t *tx, _ []string) (any, error) {
	if !t.c.multi.open {
		return nil, errorReply("ERR DISCARD without MULTI")
	}
	t.c.multi = multiState{}
	return status("OK"), nil
}

// exec implements EXEC. Its reply is null if a watched key has changed.
func exec(t *tx, args []string) (any, error) {
	m := &t.c.multi
	if len(args) == 0 && !m.open {
		return nil, errorReply("ERR EXEC without MULTI")
	}
	m.executed = true
	switch {
	case len(args) > 0:
		return nil, errorReply("EXECABORT Transaction discarded because of: wrong number of arguments for 'exec' command")
	case m.aborted:
		return nil, errorReply("EXECABORT Transaction discarded because of previous errors.")
	}
	for name := range m.watched {
		t.declare(name)
	}
	for _, q := range m.queued {
		t.declare(q.args[:min(1, len(q.args))]...) // the first argument is usually a key
	}
	for name, unchanged := range m.watched {
		k, err := t.key(name)
		if err != nil || !k.version.Satisfies(unchanged) {
			return nullArray{}, err
		}
		k.watched = true
	}
	replies := make([]any, len(m.queued))
	for i, q := range m.queued {
		reply, err := t.runAtomically(q.spec, q.args)
		if abortsMulti(err) {
			return nil, err
		} else if err != nil {
			reply = toErrorReply(err)
		}
		replies[i] = reply
	}
	return replies, nil
}

func watchKeys(t *tx, args []string) (any, error) {
	m := &t.c.multi
	switch {
	case m.open:
		return nil, errorReply("ERR WATCH inside MULTI is not allowed")
	case len(m.watched)+len(args) > maxKeys:
		return nil, errorReply("ERR a connection can watch at most " + strconv.Itoa(maxKeys) + " keys")
	case m.watched == nil:
		m.watched = make(map[string]*command.TxnLock)
	}
	conditions, unstamped, err := t.c.readForWatch(args)
	if err == nil && len(unstamped) > 0 && t.c.svc.Level() >= command.VersionTickets {
		err = t.c.callCluster(func() error {
			out, err := t.c.svc.DoTxn(t.c.conn, &command.Txn{Watch: unstamped}, nil)
			return outcomeError(&out, err, locktable.Done)
		})
		if err == nil {
			conditions, _, err = t.c.readForWatch(args)
		}
	}
	if err != nil {
		return nil, err
	}
	for _, condition := range conditions {
		if m.watched[condition.GetName()] == nil {
			m.watched[condition.GetName()] = condition
		}
	}
	return status("OK"), nil
}

// readForWatch returns the conditions that the keys stay unchanged, and the keys without a stamp,
// whose conditions miss some changes that have been undone.
func (c *client) readForWatch(names []string) (conditions []*command.TxnLock, unstamped []string, err error) {
	t := newTx(c)
	t.declare(names...)
	for _, name := range names {
		if !isLockName(name) {
			return nil, nil, errorReply("UNSUPPORTED only locks can be watched, and not the keys that a library keeps next to them")
		}
		k, err := t.key(name)
		if err != nil {
			return nil, nil, err
		}
		if conditions = append(conditions, k.version.Condition(name, true, true)); k.version.Stamp == 0 {
			unstamped = append(unstamped, name)
		}
	}
	return conditions, unstamped, nil
}

func unwatch(t *tx, _ []string) (any, error) {
	if !t.c.multi.open {
		t.c.multi.watched = nil
	}
	return status("OK"), nil
}
