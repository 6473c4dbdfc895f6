package v1

import (
	"encoding/json/jsontext"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// POST /v1/renew renews all of a client's leases, sessions and task claims in one request. Each
// element has the permission, the effect and the result of its single route.
//
// A client gives up a lease when its element fails, so an error belongs to an element only if it is
// about that element. For example, "forbidden" is the result of one lock among many. But "overloaded"
// fails the whole request, even if only one command was rejected and the others have been renewed.

const (
	// maxRenewals is the most elements that one request may have.
	maxRenewals = 1000
	// maxDetailedResults is the size of a response from which further problems have no details. The
	// reason of a force-release appears twice in a problem, and would otherwise make megabytes.
	maxDetailedResults = 256 << 10
)

// renewal is one element of the request. It names a session, or else a lock or a task with its lock
// key.
type renewal struct{ lock, task, key, session string }

var (
	renewalFields = []field[renewal]{
		bind("lock", readNonEmpty, func(r *renewal) *string { return &r.lock }),
		bind("task", readNonEmpty, func(r *renewal) *string { return &r.task }),
		bind("key", readKey, func(r *renewal) *string { return &r.key }),
		bind("session", readKey, func(r *renewal) *string { return &r.session }),
	}
	renewAllFields = []field[[]renewal]{
		bind("renewals", readRenewals, func(renewals *[]renewal) *[]renewal { return renewals }),
	}

	errRenewals     = errors.New(`must be an array of objects such as {"lock": "a", "key": "…"}`)
	errRenewalShape = errors.New(`expected either "lock" and "key", or "task" and "key", or only "session"`)
)

func readRenewals(raw jsontext.Value) ([]renewal, error) {
	return readList(raw, errRenewals, maxRenewals, func(raw jsontext.Value) (element renewal, err error) {
		err = readObject(raw, &element, renewalFields)
		if err == nil && !element.isWellFormed() {
			err = errRenewalShape
		}
		return element, err
	})
}

func (r renewal) isWellFormed() bool {
	if r.session != "" {
		return r == renewal{session: r.session}
	}
	return r.key != "" && (r.lock == "") != (r.task == "")
}

// secret returns the lock key or the session ID.
func (r renewal) secret() string {
	if r.session != "" {
		return r.session
	}
	return r.key
}

// renewAll handles POST /v1/renew.
func (s *Frontend) renewAll(call *call) error {
	var renewals []renewal
	if err := httpserver.ReadBody(call, &renewals, renewAllFields); err != nil {
		return err
	}
	if len(renewals) == 0 {
		return errMissing("renewals", "it lists the leases to renew")
	}
	if _, err := sequenceNumber(call, ""); err != nil {
		return err
	}

	batch := make([]service.Proposal, len(renewals))
	for i, element := range renewals {
		batch[i].Command, batch[i].Err = s.renewalCommand(call, element)
		if failsRequest(batch[i].Err) {
			return batch[i].Err
		}
	}

	s.svc.DoAll(call, batch)
	for i := range batch {
		proposal := &batch[i]
		if failsRequest(proposal.Err) {
			return proposal.Err
		}
		if proposal.Err == nil && proposal.Outcome.Code != locktable.Renewed {
			proposal.Err = renewals[i].rejection(&proposal.Outcome)
		}
	}
	s.explainRejections(call, renewals, batch)

	call.Buf = append(call.Buf[:0], `{"results":[`...)
	for i := range batch {
		if i > 0 {
			call.Buf = append(call.Buf, ',')
		}
		call.Buf = s.appendRenewalResult(call.Buf, renewals[i], &batch[i])
		s.config.CountRenewal(resultLabel(batch[i].Err))
		if batch[i].Err == nil {
			call.NoteRenewal()
		}
	}
	call.Buf = append(call.Buf, "]}"...)
	return call.JSON(http.StatusOK)
}

// renewalCommand returns the command of an element. Like a single route, it checks the permission
// before the name.
func (s *Frontend) renewalCommand(call *call, element renewal) (*command.Command, error) {
	switch {
	case element.session != "":
		return command.FromRenewSession(&command.RenewSession{Id: element.session}), nil

	case element.task != "":
		if err := s.svc.Require(call.Caller(), acl.Task, element.task); err != nil {
			return nil, err
		}
		cmd := command.FromRenewTask(&command.RenewTask{Name: element.task, Key: element.key})
		return cmd, s.checkTaskName(call, element.task)

	default:
		if err := s.svc.Require(call.Caller(), acl.Lock, element.lock); err != nil {
			return nil, err
		}
		cmd := command.FromRenew(&command.Renew{Name: element.lock, Key: element.key})
		return cmd, s.svc.CheckName(call, element.lock)
	}
}

// failsRequest reports whether an error that kept an element from reaching the lock table concerns
// the node or the credential, and not that element.
func failsRequest(err error) bool {
	if err == nil {
		return false
	}
	code := apierr.From(err).Code
	return code != apierr.CodeForbidden && code != apierr.CodeInvalidName
}

// rejection converts the lock table's rejection of the element, without reading the table.
func (r renewal) rejection(outcome *locktable.Outcome) error {
	switch {
	case r.task != "":
		return taskError(outcome)
	case r.lock != "" && outcome.Code == locktable.KeySpent:
		return apierr.FromOutcome(&locktable.Outcome{Code: locktable.NotHeld})
	}
	return apierr.FromOutcome(outcome)
}

// explainRejections adds to the errors of batch who has force-released a lease, and which leases the
// server has never granted. It makes at most one linearizable read, because the renewed elements
// wait for that round trip too. If the read fails, the local table explains the force-releases, as in
// [service.Service.BrokenBy], and the other errors keep their plain messages.
func (s *Frontend) explainRejections(call *call, renewals []renewal, batch []service.Proposal) {
	var broken, unknown []int // the positions in batch of the leases that may be so
	for i := range batch {
		if batch[i].Err == nil {
			continue
		}
		if code := batch[i].Outcome.Code; code == locktable.Broken || code == locktable.NotClaimant {
			broken = append(broken, i)
		}
		if slices.Contains(noLeaseCodes, apierr.From(batch[i].Err).Code) {
			unknown = append(unknown, i)
		}
	}
	keepUnknown := func(table *locktable.Table, now locktable.Time) {
		unknown = slices.DeleteFunc(unknown, func(i int) bool { return !table.NeverGranted(renewals[i].secret(), now) })
	}

	// As in neverGranted, the local table rules out nearly all of them.
	if len(unknown) > 0 {
		s.backend.ReadStale(func(table *locktable.Table, _ uint64, _ time.Duration) { keepUnknown(table, table.Now()) })
	}
	if len(broken) == 0 && len(unknown) == 0 {
		return
	}

	addOperators := func(table *locktable.Table) {
		for _, i := range broken {
			key, _ := locktable.ParseKey(renewals[i].secret())
			if by := apierr.BrokenIn(table, key); by != nil {
				batch[i].Err = withOperator(batch[i].Err, by)
			}
		}
	}

	var age time.Duration
	err := s.svc.Read(call, func(table *locktable.Table, now locktable.Time) {
		age = time.Duration(now).Round(time.Second)
		keepUnknown(table, now)
		addOperators(table)
	})
	if err != nil {
		s.backend.ReadStale(func(table *locktable.Table, _ uint64, _ time.Duration) { addOperators(table) })
		return
	}
	for _, i := range unknown {
		batch[i].Err = s.unknownLease(call, *apierr.From(batch[i].Err), age)
	}
}

// withOperator returns the rejection of a lease or a task claim that an operator has ended.
func withOperator(err error, by *apierr.BrokenBy) error {
	rejection := *apierr.From(err) // a copy, because errors can be shared
	if rejection.Code == apierr.CodeBroken {
		return by.Err()
	}
	rejection.Broken = by
	return &rejection
}

// appendRenewalResult appends the result of one element to b, which is the response so far.
func (s *Frontend) appendRenewalResult(b []byte, element renewal, proposal *service.Proposal) []byte {
	if proposal.Err != nil {
		problem := apierr.From(proposal.Err)
		if len(b) >= maxDetailedResults {
			problem = apierr.New(problem.Code, "The response has no room for details.")
		}
		return appendProblem(b, problem, s.wallClockOfError(problem))
	}

	b = append(b, `{"status":200`...)
	if element.task != "" {
		return append(appendLease(b, &proposal.Outcome), '}')
	}
	return append(s.appendRenewed(b, &proposal.Outcome), '}')
}

// resultLabel returns the label under which the metrics count an element.
func resultLabel(err error) string {
	if err == nil {
		return "renewed"
	}
	return string(apierr.From(err).Code)
}
