package cli_test

import (
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

func TestNumbersThatCannotBeUsed(t *testing.T) {
	for args, want := range map[string]string{
		"limit set llm -3":                 "doubledutch: <slots> must be positive\n",
		"limit set llm -3 --per 1h":        "doubledutch: <slots> must be positive\n",
		"limit set llm -- -3":              "<slots> must be positive, not -3\n",
		"limit set llm many":               `<slots>: "many" is not a whole number from 0 to 4294967295`,
		"verify db -3":                     "<token> must be positive\n",
		"ls --limit -3":                    "--limit must be positive, not -3\n",
		"ls --limit=-3":                    "--limit must be positive, not -3\n",
		"ls --limit 4294967296":            `--limit: "4294967296" is not a whole number from 0 to 4294967295`,
		"acquire db --ttl -30s":            "--ttl must be positive, not -30s\n",
		"acquire db --ttl=-.5":             "--ttl must be positive, not -.5\n",
		"acquire db --wait -1":             "--wait must be positive, not -1\n",
		"acquire -3":                       "unknown flag -3",
		"bench pairs --rate -3":            "--rate must be positive, not -3\n",
		"serve --max-connections -3":       "--max-connections must be positive, not -3\n",
		"task claim db --max-attempts x":   `--max-attempts: "x" is not a whole number`,
		"run db --conflict-exit-code 256 ": `--conflict-exit-code: "256" is not a whole number from 0 to 255`,
	} {
		out := doubledutch(t, strings.Fields(args)...).check(exitcode.Usage, want)
		if !strings.Contains(out.stderr, "--help") {
			t.Errorf("%s: no word of the help: %s", args, out.stderr)
		}
	}
}
