package locktable

import (
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// This file has the cases of level 13 for the golden log.

// level13AccessCommands leaves an access token with old secrets, so that the golden snapshot has them.
func level13AccessCommands() []*command.Command {
	return []*command.Command{putWithOldSecrets("rotated", MaxOldSecrets), putWithOldSecrets("rotated", MaxOldSecrets+1)}
}

// level13Script stops attempts, and ends their claims in each way. It leaves no claims or tasks behind.
var level13Script = `configure; calendar force at=1800000060
task claim wa job ttl=1 keep=-1 every=3600 from=1800000000 to=1800003600
task stop job token=$LAST owner=ops reason=hangs; task stop job token=$LAST owner=ann reason=again; task renew wa job
pause 1s
task trigger job owner=ops; task claim wb job ttl=9 keep=-1 every=3600 from=1800000000 to=1800003600
task stop job token=$LAST owner=ops reason=fails; task fail wb job text=own
task claim wc job ttl=9 keep=-1 every=3600 from=1800000000 to=1800003600 reserve=1
task stop job now token=$LAST owner=ops reason=reserved
task claim wd once ttl=9 at-most-once=1
task stop once token=$LAST owner=ops reason=succeeds; task finish wd once
task claim we dead ttl=9; task claim wf dead ttl=9 wait=9 ` + byCI + `
task stop dead token=$LAST owner=ops reason=hangs; task stop dead now token=$LAST owner=` + Verified("web", "ann") + ` reason=` + longReason + `
end-sessions now of=ci
task claim wg deleted ttl=9
task forget deleted stop token=$LAST; task stop deleted now token=$LAST owner=ops; task stop deleted token=1 owner=ops
end-sessions now; task forget job; task forget once; task forget dead
`

// longReason is the longest that a stop may have. The error that quotes it is cut.
var longReason = strings.Repeat("é", task.MaxReason/2)
