package cli

import (
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

func TestMain(m *testing.M) {
	prereq.ClearSettings()
	m.Run()
}
