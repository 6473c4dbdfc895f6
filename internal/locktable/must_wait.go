package locktable

import (
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// MustWait reports whether the acquire of a new lock key finds too few of its locks available now.
// It changes nothing, and does not check whether the table would reject the request. cmd must be valid.
func (t *Table) MustWait(cmd *command.Acquire) bool {
	req := &grant.Request{Options: optionsOf(cmd), Session: t.usableSession(cmd.GetSession())}
	if len(cmd.GetSet()) == 0 {
		want := t.lockRequest(cmd)
		reenters := want.Lock != nil && req.Session != nil && want.Size == 0 && req.Session.HoldOn(want.Lock) != nil
		return !reenters && !t.grants.IsFree(want, req)
	}
	return t.locksToGrantNow(cmd, t.lockRequests(cmd), req) == nil
}
