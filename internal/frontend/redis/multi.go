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

var errMultiTooLong = errorReply(fmt.Sprintf("ERR transaction exceeds the limit of %d commands or %d KiB",
	maxQueued, maxRequest>>10))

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

func multi(tx *tx, _ []string) (any, error) {
	if tx.c.multi.open {
		return nil, errorReply("ERR MULTI calls can not be nested")
	}
	tx.c.multi.open = true
	return status("OK"), nil
}

func discard(tx *tx, _ []string) (any, error) {
	if !tx.c.multi.open {
		return nil, errorReply("ERR DISCARD without MULTI")
	}
	tx.c.multi = multiState{}
	return status("OK"), nil
}

// exec implements EXEC. Its reply is null if a watched key has changed.
func exec(tx *tx, args []string) (any, error) {
	state := &tx.c.multi
	if len(args) == 0 && !state.open {
		return nil, errorReply("ERR EXEC without MULTI")
	}
	state.executed = true
	switch {
	case len(args) > 0:
		return nil, errorReply("EXECABORT Transaction discarded because of: wrong number of arguments for 'exec' command")
	case state.aborted:
		return nil, errorReply("EXECABORT Transaction discarded because of previous errors.")
	}

	for name := range state.watched {
		tx.declare(name)
	}
	for _, queued := range state.queued {
		tx.declare(queued.args[:min(1, len(queued.args))]...) // the first argument is usually a key
	}

	for name, unchanged := range state.watched {
		key, err := tx.key(name)
		if err != nil || !key.version.Satisfies(unchanged) {
			return nullArray{}, err
		}
		key.watched = true
	}

	replies := make([]any, len(state.queued))
	for i, queued := range state.queued {
		reply, err := tx.runAtomically(queued.spec, queued.args)
		if abortsMulti(err) {
			return nil, err
		} else if err != nil {
			reply = toErrorReply(err)
		}
		replies[i] = reply
	}
	return replies, nil
}

func watchKeys(tx *tx, args []string) (any, error) {
	state := &tx.c.multi
	switch {
	case state.open:
		return nil, errorReply("ERR WATCH inside MULTI is not allowed")
	case len(state.watched)+len(args) > maxKeys:
		return nil, errorReply("ERR a connection can watch at most " + strconv.Itoa(maxKeys) + " keys")
	case state.watched == nil:
		state.watched = make(map[string]*command.TxnLock)
	}

	conditions, unstamped, err := tx.c.readForWatch(args)
	if err == nil && len(unstamped) > 0 {
		err = tx.c.callCluster(func() error {
			outcome, err := tx.c.svc.DoTxn(tx.c.conn, &command.Txn{Watch: unstamped}, nil)
			return outcomeError(&outcome, err, locktable.Done)
		})
		if err == nil {
			conditions, _, err = tx.c.readForWatch(args)
		}
	}
	if err != nil {
		return nil, err
	}

	for _, condition := range conditions {
		if state.watched[condition.GetName()] == nil {
			state.watched[condition.GetName()] = condition
		}
	}
	return status("OK"), nil
}

// readForWatch returns the conditions that the keys stay unchanged, and the keys without a stamp,
// whose conditions miss some changes that have been undone.
func (c *client) readForWatch(names []string) (conditions []*command.TxnLock, unstamped []string, err error) {
	tx := newTx(c)
	tx.declare(names...)

	for _, name := range names {
		if !isLockName(name) {
			return nil, nil, errorReply("UNSUPPORTED only locks can be watched, and not the keys that a library keeps next to them")
		}
		key, err := tx.key(name)
		if err != nil {
			return nil, nil, err
		}
		conditions = append(conditions, key.version.Condition(name, true, true))
		if key.version.Stamp == 0 {
			unstamped = append(unstamped, name)
		}
	}
	return conditions, unstamped, nil
}

func unwatch(tx *tx, _ []string) (any, error) {
	if !tx.c.multi.open {
		tx.c.multi.watched = nil
	}
	return status("OK"), nil
}
