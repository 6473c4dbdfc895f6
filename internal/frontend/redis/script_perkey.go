package redis

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/frontend/redis/recognize"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// This file runs the scripts that recognize.PerKey accepts.

// errGeneralPath means that nothing was changed, and that the script must run as a transaction,
// which also reports all errors in its arguments and permissions.
var errGeneralPath = errors.New("the script needs the general path")

// matches has the value of each key that matched.
type matches map[string]string

// applyPerKey makes the script's changes.
func (t *tx) applyPerKey(script *recognize.PerKeyScript, keys, argv []string) (matches, error) {
	c := t.c
	if len(keys) == 0 {
		return nil, errGeneralPath
	}

	txn := &command.Txn{Owner: c.owner()}
	values := make(matches, len(keys))
	for i, name := range keys {
		text, ok := script.Value.From(argv, i)
		lock := &command.TxnLock{Name: name, IfMetadata: new(value{hash: script.Hash, text: text}.metadata()), Release: 1}
		if script.Unit != "" {
			ttl, _ := script.TTL.From(argv, i)
			lock.Release = 0
			lock.RenewTtl = int64(fastTTL(script.Unit, []byte(ttl)))
			ok = ok && lock.RenewTtl > 0
		}

		_, repeated := values[name]
		if !ok || repeated || !isLockName(name) || strings.HasPrefix(text, foreignValuePrefix) ||
			!c.withinLimits(name, txn.Owner, lock.GetIfMetadata(), time.Duration(lock.RenewTtl)) {
			return nil, errGeneralPath
		}
		txn.Locks = append(txn.Locks, lock)
		values[name] = text
	}
	slices.SortFunc(txn.Locks, func(a, b *command.TxnLock) int { return strings.Compare(a.GetName(), b.GetName()) })

	var outcome locktable.Outcome
	err := c.callCluster(func() (err error) {
		outcome, err = c.svc.DoTxn(c.conn, txn, nil)
		return err
	})
	switch {
	case err != nil && apierr.From(err).Code != apierr.CodeForbidden:
		return nil, err
	case err != nil || outcome.Code != locktable.Done:
		return nil, errGeneralPath
	}

	matched := matches{}
	for _, name := range outcome.MatchedLocks() {
		matched[name] = values[name]
	}
	return matched, nil
}

// command replies to a command of the script. A key that did not match appears to be absent, which
// the script cannot tell from another value.
func (m matches) command(args []string) (any, error) {
	text, matched := m[args[1]]
	switch isGet := strings.EqualFold(args[0], "GET"); {
	case isGet && matched:
		return text, nil
	case isGet:
		return nil, nil
	case matched:
		return int64(1), nil
	}
	return int64(0), nil
}
