package server

import (
	"errors"
	"fmt"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// refusals are the ways in which a backend says no that is no fault of the client's, and what clients are told.
var refusals = []struct {
	set    func(*spy)
	status int
	code   service.Code
}{
	{failing(node.ErrStopping), 503, service.CodeUnavailable},
	{failing(node.ErrUnavailable), 503, service.CodeUnavailable},
	{failing(node.ErrUnknown), 503, service.CodeUnknown},
	{failing(node.ErrOverloaded), 429, service.CodeOverloaded},
	{failing(node.ErrDiskFull), 507, service.CodeDiskFull},
	{failing(errors.New("a disk said something private")), 500, service.CodeInternal},
	{answering(locktable.TooManyLocks), 429, service.CodeTooManyLocks},
	{answering(locktable.TooManyWaiters), 429, service.CodeTooManyWaiters},
	{answering(locktable.TooManySessions), 429, service.CodeTooManySessions},
	{answering(locktable.TooManyKeys), 429, service.CodeTooManyKeys},
	{answering(locktable.TooManyHolders), 429, service.CodeTooManyHolders},
	{answering(locktable.TooMuchText), 429, service.CodeTooMuchText},
}

func failing(err error) func(*spy) {
	return func(s *spy) { s.failWith(fmt.Errorf("while proposing: %w", err)) }
}

func answering(code locktable.Code) func(*spy) {
	return func(s *spy) { s.answerWith(code) }
}

var errUnknownForTest = fmt.Errorf("the log is slow: %w", node.ErrUnknown)
