package cli_test

import (
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

func TestTokenUsage(t *testing.T) {
	t.Parallel()
	s := startServer(t, doubledutch(t, "--volatile"))
	s.client("token", "show", "--usage").check(exitcode.OK, "your usage is not counted")

	ann := s.client("token", "create", "ann", "--allow", "admin").check(exitcode.OK, "").printed()
	web := s.client("token", "create", "web", "--allow", "lock:*", "--max-tasks", "8").as(ann).check(exitcode.OK, "").printed()
	idleListing := s.client("token", "ls", "--json").as(ann).check(exitcode.OK, "web").out
	s.client("acquire", "db", "--ttl", "1h").as(web).check(exitcode.OK, "acquired")

	const table = `TOKEN  RESOURCE  USED  QUOTA
web    locks     1     none
web    tasks     0     8
`
	s.client("token", "ls", "--usage").as(ann).check(exitcode.OK, table)
	s.client("token", "show", "--usage").as(web).check(exitcode.OK, table)

	// Only the flag changes a listing, which remains a valid token file.
	s.client("token", "ls", "--json").as(ann).withEnv("DOUBLEDUTCH_USAGE=true").check(exitcode.OK, idleListing)
	listing := s.client("token", "ls", "--usage", "--json").as(ann).check(exitcode.OK, `"usage"`).out
	s.client("token", "apply", "-").withStdin(listing).as(ann).check(exitcode.OK, "")
}
