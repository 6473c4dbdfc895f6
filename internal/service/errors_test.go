package service_test

import (
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// The client is at fault, so it must not be told to retry.
func TestMalformedCommandIsAnInvalidRequest(t *testing.T) {
	if err := service.BackendError(t.Context(), node.ErrMalformed); codeOf(err) != apierr.CodeInvalidRequest {
		t.Errorf("got the code %q", codeOf(err))
	}
}
