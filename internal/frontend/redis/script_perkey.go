package redis

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// Redisson renews all of a process's locks with one script, and Redlock libraries release several
// keys with one. Such a script treats each key independently:
//
//	local result = {}
//	for i = 1, #KEYS do
//	  if redis.call('hexists', KEYS[i], ARGV[i + 1]) == 1 then
//	    redis.call('pexpire', KEYS[i], ARGV[1])
//	    table.insert(result, 1)
//	  else
//	    table.insert(result, 0)
//	  end
//	end
//	return result
//
// It needs no read, and so cannot conflict: one Txn compares and changes all keys, and reports which
// of them matched. The interpreter then runs the script against that report, to compute the reply.
//
// classifyPerKey accepts only this shape, with GET or HEXISTS as the test and EXPIRE, PEXPIRE or DEL
// as the write. All other statements may only accumulate the reply in local variables.

// perKeyScript describes such a script.
type perKeyScript struct {
	hash  bool
	value argRef // the string or the hash field that a key must have
	ttl   argRef
	unit  string // of ttl, or "" if the script deletes the keys
}

// argRef is ARGV[offset] or, with perKey, ARGV[i + offset] for KEYS[i].
type argRef struct {
	perKey bool
	offset int
}

// from returns the argument for keys[i].
func (r argRef) from(argv []string, i int) (arg string, ok bool) {
	index := r.offset - 1
	if r.perKey {
		index += i + 1
	}
	if index < 0 || index >= len(argv) {
		return "", false
	}
	return argv[index], true
}

// errGeneralPath means that nothing was changed, and that the script must run as a transaction,
// which also reports all errors in its arguments and permissions.
var errGeneralPath = errors.New("the script needs the general path")

// matches has the value of each key that matched.
type matches map[string]string

// applyPerKey makes the script's changes.
func (t *tx) applyPerKey(s *perKeyScript, keys, argv []string) (matches, error) {
	c := t.c
	if c.svc.Level() < command.VersionTickets || len(keys) == 0 {
		return nil, errGeneralPath
	}
	txn, values := &command.Txn{Owner: c.owner()}, make(matches, len(keys))
	for i, name := range keys {
		text, ok := s.value.from(argv, i)
		lock := &command.TxnLock{Name: name, IfMetadata: new(value{hash: s.hash, text: text}.metadata()), Release: 1}
		if s.unit != "" {
			ttl, _ := s.ttl.from(argv, i)
			lock.Release, lock.RenewTtl = 0, int64(fastTTL(s.unit, []byte(ttl)))
			ok = ok && lock.RenewTtl > 0
		}
		if _, repeated := values[name]; !ok || repeated || !isLockName(name) || strings.HasPrefix(text, foreignValuePrefix) ||
			!c.withinLimits(name, txn.Owner, lock.GetIfMetadata(), time.Duration(lock.RenewTtl)) {
			return nil, errGeneralPath
		}
		txn.Locks, values[name] = append(txn.Locks, lock), text
	}
	slices.SortFunc(txn.Locks, func(a, b *command.TxnLock) int { return strings.Compare(a.GetName(), b.GetName()) })
	var out locktable.Outcome
	err := c.callCluster(func() (err error) {
		out, err = c.svc.DoTxn(c.conn, txn, nil)
		return err
	})
	switch {
	case err != nil && apierr.From(err).Code != apierr.CodeForbidden:
		return nil, err
	case err != nil || out.Code != locktable.Done:
		return nil, errGeneralPath
	}
	matched := matches{}
	if out.Locks != "" {
		for _, name := range locktable.SplitNames(out.Locks) {
			matched[name] = values[name]
		}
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
