package service

import (
	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// DoIf is like Do for an administrative command with a precondition that the lock table does not
// check. It calls precondition in a linearizable read, as Read would, and proposes the command only
// if that returns nil. Otherwise it audits and returns that error.
//
// The command is authorized before the read, and the two count as one request against max_requests.
// They are not atomic: another command can take effect between them.
func (s *Service) DoIf(
	client Client,
	cmd *command.Command,
	precondition func(table *locktable.Table, now locktable.Time) error,
) (locktable.Outcome, error) {
	event := auditEventOf(cmd)
	required := func() (acl.Permission, []string) { return requiredFor(cmd) }
	if err := s.authorize(client.Caller(), ownerIn(cmd), required); err != nil {
		return locktable.Outcome{}, s.auditDenial(client, event, err)
	}

	var rejection error
	err := s.Read(client, func(table *locktable.Table, now locktable.Time) { rejection = precondition(table, now) })
	if err != nil {
		return locktable.Outcome{}, err
	}
	// The read brings this node up to date, which may reveal that the permission was revoked.
	if err := s.authorize(client.Caller(), nil, required); err != nil {
		return locktable.Outcome{}, s.auditDenial(client, event, err)
	}

	if rejection != nil {
		return locktable.Outcome{}, s.runAudited(client, event, func() error { return rejection })
	}
	return s.proposeAudited(client, event, cmd)
}
