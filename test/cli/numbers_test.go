package cli_test

import (
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

func TestInvalidNumbers(t *testing.T) {
	for args, want := range map[string]string{
		"limit set llm -3":                 "doubledutch: <slots> must not be negative\n",
		"limit set llm -3 --per 1h":        "doubledutch: <slots> must not be negative\n",
		"limit set llm -- -3":              "[<slots>] must not be negative, but is -3\n",
		"limit set llm many":               `[<slots>]: "many" is not a whole number from 0 to 1000000000`,
		"verify db -3":                     "<token> must not be negative\n",
		"ls --limit -3":                    "--limit must not be negative, but is -3\n",
		"ls --limit=-3":                    "--limit must not be negative, but is -3\n",
		"ls --limit 4294967296":            `--limit: 4294967296 is too large; the maximum is 4294967295`,
		"acquire db --ttl -30s":            "--ttl must not be negative, but is -30s\n",
		"acquire db --ttl=-.5":             "--ttl must not be negative, but is -.5\n",
		"acquire db --wait -1":             "--wait must not be negative, but is -1\n",
		"acquire db --slots 0":             "must be at least 1",
		"acquire db --slots 3 --take 0":    "must be at least 1",
		"acquire db --slots 1e3":           `--slots: "1e3" is not a whole number`,
		"bench pairs --rate NaN":           `"NaN" is not a decimal number`,
		"acquire -3":                       "unknown flag -3",
		"bench pairs --rate -3":            "--rate must not be negative, but is -3\n",
		"serve --max-connections -3":       "--max-connections must not be negative, but is -3\n",
		"task claim db --max-attempts x":   `--max-attempts: "x" is not a whole number`,
		"run db --conflict-exit-code 256 ": `--conflict-exit-code: 256 is too large; the maximum is 255`,
	} {
		out := doubledutch(t, strings.Fields(args)...).check(exitcode.Usage, want)
		if !strings.Contains(out.stderr, "--help") {
			t.Errorf("%s: no pointer to --help: %s", args, out.stderr)
		}
	}
}
