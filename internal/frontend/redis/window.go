package redis

import (
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// Nearly all requests are SET key value NX PX ms, or a usual script (usual.go). This file answers them without a tx, if the whole command
// is in the buffer and nothing about it is special. All others, and most errors, take the general way, which starts again from the
// beginning.

// own is a hold that this client has got. A request with its value can act on it without first asking who has the lock.
type own struct{ name, value, key string }

// quick answers the next command if it can, and tells whether it has.
func (c *client) quick() bool {
	if c.transaction.open || c.replyMode != replyOn || len(c.topics) > 0 {
		return false
	}
	if _, err := c.in.Peek(1); err != nil {
		return false // the general way will find the same error
	}
	b, _ := c.in.Peek(c.in.Buffered())
	var args [quickWords][]byte
	n, size := cutWords(b, &args)
	if n < 5 {
		return false
	}
	start, label := time.Now(), "set"
	var grant *command.Acquire
	var reply any
	var done bool
	switch {
	case n == 6 && isWord(args[0], "SET"):
		reply, grant, done = c.quickSet(args[1:6])
	case isWord(args[0], "EVALSHA"):
		label = "evalsha"
		reply, done = c.quickScript(c.frontend.scripts.known(args[1]), args[2:n])
	case isWord(args[0], "EVAL"):
		label = "eval"
		reply, done = c.quickScript(c.frontend.scripts.known(args[1]), args[2:n])
	}
	if !done {
		return false
	}
	_, _ = c.in.Discard(size)
	c.write(reply)
	if grant != nil {
		c.svc.Deliver(c.conn, grant, grantPolicy, c.flushNow)
	}
	err, _ := reply.(error)
	c.conn.Observe(label, start, metricsError(err))
	return true
}

// quickSet is SET with NX and a lifetime. The answer counts only if done is true.
func (c *client) quickSet(w [][]byte) (reply any, grant *command.Acquire, done bool) {
	unit, number := w[2], w[3]
	if isWord(w[2], "NX") {
		unit, number = w[3], w[4]
	} else if !isWord(w[4], "NX") {
		return nil, nil, false
	}
	each := time.Second
	if isWord(unit, "PX") {
		each = time.Millisecond
	} else if !isWord(unit, "EX") {
		return nil, nil, false
	}
	ttl := nanoseconds(number, each)
	if ttl == 0 || !isPlainName(w[0]) || !isPlain(w[1]) {
		return nil, nil, false
	}
	c.text = append(append(append(c.text[:0], w[0]...), stringPrefix...), w[1]...)
	text, name := string(c.text), len(w[0])
	a := &command.Acquire{Name: text[:name], Key: service.NewKey(), Ttl: ttl, Owner: c.owner(), Metadata: text[name:]}
	out, err := c.svc.Acquire(c.conn, a, grantPolicy)
	switch {
	case err != nil:
		return toErrorReply(err), nil, true
	case out.Code == locktable.Granted:
		c.own = own{a.Name, text[name+len(stringPrefix):], a.Key}
		return status("OK"), a, true
	}
	return nil, nil, out.Code == locktable.Held && (out.Holder == nil || !isContended(out.Holder.Waiters, out.Holder.Metadata))
}

// quickScript runs a usual script with one key. w is what comes after the script.
func (c *client) quickScript(p *program, w [][]byte) (reply any, done bool) {
	if p == nil || p.knownScript == nil || len(w) < 3 || len(w[0]) != 1 || w[0][0] != '1' || !isPlainName(w[1]) || !isPlain(w[2]) {
		return nil, false
	}
	u, mine := p.knownScript, c.own
	if len(w) < 2+u.extends {
		return nil, false
	}
	if mine.name != string(w[1]) || mine.value != string(w[2]) {
		var stands keyState
		if mine, stands, done = c.readHold(string(w[1]), w[2]); !done || stands != same {
			return u.replies[stands], done
		}
	}
	c.own = own{}
	cmd, want := command.FromRelease(&command.Release{Name: mine.name, Key: mine.key}), locktable.Released
	if u.extends > 0 {
		ttl := nanoseconds(w[1+u.extends], u.each)
		if ttl == 0 {
			return nil, false
		}
		cmd, want = command.FromRenew(&command.Renew{Name: mine.name, Key: mine.key, Ttl: ttl}), locktable.Renewed
	}
	out, err := c.svc.Do(c.conn, cmd)
	switch {
	case err != nil:
		return toErrorReply(err), true
	case out.Code != want:
		return nil, false
	case u.extends > 0:
		c.own = mine
	}
	return u.replies[same], true
}

// readHold finds out who has a lock. done is false if the holder is special: a client of another protocol or with another token, or a hash.
func (c *client) readHold(name string, value []byte) (mine own, stands keyState, done bool) {
	var g locktable.LockSummary
	var now locktable.Time
	if err := c.svc.ReadLock(c.conn, name, func(t *locktable.Table, at locktable.Time) { g, now = t.Summary(name), at }); err != nil {
		return mine, absent, false
	}
	if g.Holders == 0 || g.Deadline <= now {
		return mine, absent, g.BlockedUntil <= now
	}
	text, ours := strings.CutPrefix(g.Metadata, stringPrefix)
	if holder, _ := locktable.SplitOwner(g.Owner); !ours || g.Session != "" || g.Set > 1 || holder != c.svc.IdentityOf(c.conn.Caller()) {
		return mine, absent, false
	}
	if text != string(value) {
		return mine, another, true
	}
	return own{name, text, g.Key.Reveal()}, same, true
}
