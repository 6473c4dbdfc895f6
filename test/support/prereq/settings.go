package prereq

import (
	"os"
	"strings"
)

// ClearSettings removes the environment variables with which a developer configures their own
// server and clients, so that they reach neither the tests nor the processes that these start.
// TestMain calls it.
func ClearSettings() {
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		if strings.HasPrefix(name, "DOUBLEDUTCH_") || strings.HasPrefix(name, "OTEL_") {
			_ = os.Unsetenv(name) // fails only for an invalid name
		}
	}
}
