package cli_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

func TestHistoryShowsTheModeOrPermitsOfEachLease(t *testing.T) {
	t.Parallel()
	s := startServer(t, doubledutch(t, "--volatile"))

	for name, c := range map[string]struct{ flags, want string }{
		"exclusive": {"", "exclusive"},
		"shared":    {"--shared", "shared"},
		"semaphore": {"--slots 3", "permit 1"},
		"rate":      {"--slots 100 --per 1h", "1 permit"},
		"weighted":  {"--slots 100 --per 1h --take 40", "40 permits"},
	} {
		row := regexp.MustCompile(`(?m)^ann +` + c.want + ` +\d`)
		key, _ := s.client(append([]string{"acquire", name, "--owner", "ann", "--ttl", "1h"}, strings.Fields(c.flags)...)...).acquired()
		held := s.client("history", name).check(exitcode.OK, "still held").out

		s.client("release", name, key).check(exitcode.OK, "")
		released := s.client("history", name).check(exitcode.OK, "released").out

		if !row.MatchString(held) || !row.MatchString(released) {
			t.Errorf("%s: want the mode %q in\n%s\nand in\n%s", name, c.want, held, released)
		}
	}
}
