package v1

import (
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

func TestCreatingAnAccessTokenExaminesNoOther(t *testing.T) {
	var all []*command.AccessToken
	for range locktable.MaxAccessTokens - 1 {
		all = append(all, &command.AccessToken{Rights: []string{"lock:*"}})
	}
	allocations := testing.AllocsPerRun(1, func() {
		if !keepsAdmin(all, nil, &command.AccessToken{Rights: []string{"read:*"}}) {
			t.Error("a new access token locks the administrators out")
		}
	})
	if allocations > 10 {
		t.Errorf("%.0f allocations", allocations)
	}
}
