package cli_test

import (
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

func TestEmptyVariableCountsAsUnset(t *testing.T) {
	doubledutch(t, "serve", "--tls-key", "x").withEnv("DOUBLEDUTCH_MAX_TTL=", "DOUBLEDUTCH_LOG_LEVEL=info\r").check(2, "--tls-key needs --tls-cert")
	doubledutch(t, "serve", "--tls-key", "x").withEnv("DOUBLEDUTCH_MAX_TTL=soon").check(2, "DOUBLEDUTCH_MAX_TTL")
}

func TestEmptyScheduleKeepsAHostsDefaultFromBeingIgnored(t *testing.T) {
	for _, line := range []string{"run db -- true", "task claim job"} {
		doubledutch(t, strings.Fields(line)...).withEnv("DOUBLEDUTCH_CRON=", "DOUBLEDUTCH_TIMEZONE=Asia/Tokyo").
			check(2, "--timezone (--zone) needs --cron")
	}
}

// Commands and flags of similar tools either work or produce a hint.
func TestHintsForUsersOfOtherTools(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"--version":              "doubledutch 0",
		"-v":                     "doubledutch 0",
		"-V":                     "doubledutch 0",
		"help":                   "doubledutch serve",
		"help run":               "Usage: doubledutch run",
		"help task claim":        "Usage: doubledutch task claim",
		"lock db":                "doubledutch run db -- ./migrate",
		"unlock db":              "doubledutch release db",
		"force-unlock db":        "doubledutch break db",
		"task resolve job":       "doubledutch task settle",
		"task delete job":        "doubledutch task forget",
		"token update ann":       "doubledutch token change",
		"status":                 "doubledutch ls",
		"run -o db ls":           "--leftover=leave",
		"run -F db -- ls":        "Omit -F",
		"run -u db":              "Omit -u",
		"run -n=3 db ls":         "--slots 3",
		"run -try=5s db ls":      "--wait",
		"run -shell=false db ls": "Omit -shell",
		"run my lock -- ls":      "Put only the lock name before --",
		"run -c ls db -- ls":     "-c and a command contradict",
		"run db":                 "after --",
	} {
		code := exitcode.Usage
		if strings.HasPrefix(line, "-") || strings.HasPrefix(line, "help") {
			code = exitcode.OK
		}
		doubledutch(t, strings.Fields(line)...).check(code, want)
	}
}
