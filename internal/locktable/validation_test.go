package locktable

import (
	"fmt"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// The table does not rely on its proposers: it rejects a malformed command, and stays as it was.
func TestMalformedCommandIsInvalid(t *testing.T) {
	const (
		setup = "calendar at=100; session open s ttl=60; acquire h db ttl=60 metadata=m;" +
			"task claim c job ttl=60 every=100 from=100 to=200"
		renewal = "txn db db.token=1 db.renew=5 marker=m"
	)
	ifFree := func(name string, wait int64) *command.Command {
		acquire := &command.Acquire{Name: name, Key: pad("k"), Ttl: 1e9, Wait: wait}
		return command.FromConditional(&command.Conditional{Name: "db", Ttl: 1e9, IfFree: acquire})
	}
	control := func(action command.TaskControl) *command.Command {
		return command.FromControlTask(&command.ControlTask{Name: "job", Owner: "ann", Action: action})
	}
	parse := func(line string) *command.Command {
		cmd, err := parseCommand(strings.Fields(line))
		if err != nil {
			t.Fatal(err)
		}
		return cmd
	}

	tooLarge := &command.Txn{}
	for i := range MaxTxnLocks + 1 {
		tooLarge.Watch = append(tooLarge.Watch, fmt.Sprint(i))
	}
	pauseOfAttempt := control(command.TaskControl_CONTROL_PAUSE)
	pauseOfAttempt.GetControlTask().Token = 1
	unknownSuccess := command.FromFinishTask(&command.FinishTask{Name: "job", Key: pad("c"), Unknown: true})

	for name, c := range map[string]struct {
		cmd  *command.Command
		want string
	}{
		"stop of no attempt":     {control(command.TaskControl_CONTROL_STOP), "must have the fencing token"},
		"pause of one attempt":   {pauseOfAttempt, "only a stop"},
		"tree for a whole set":   {parse("acquire k set=a/,b/ tree=1 ttl=1"), "not for the whole request"},
		"window for a whole set": {parse("acquire k set=a,b per=1 ttl=1"), "not for the whole request"},
		"take for a whole set":   {parse("acquire k set=a,b take=2 ttl=1"), "not for the whole request"},
		"tree with a window":     {parse("acquire k t/ tree=1 per=1 ttl=1"), "cannot have slots, take or per"},
		"tree with permits":      {parse("acquire k t/ tree=1 take=2 ttl=1"), "cannot have slots, take or per"},
		"metadata in a session":  {parse("renew h db session=s metadata=new"), "without a session"},
		"endless history":        {parse("configure history-retention=900000h"), "history_retention"},

		"conditional for another lock": {ifFree("other", 0), "only its own lock"},
		"conditional that waits":       {ifFree("db", 1e9), "without waiting"},

		"too many locks":            {command.FromTxn(tooLarge), "the limit is 4096"},
		"unsorted locks":            {parse("txn b a"), "distinct and sorted"},
		"lock listed twice":         {parse("txn a a"), "distinct and sorted"},
		"ticket for a bad name":     {parse("txn .. ticket=1"), "the lock's name"},
		"match without a change":    {parse("txn db db.if-metadata=m"), "either renewed or released"},
		"match with an acquire":     {parse("txn db db.if-metadata=m db.release=1 db.acquire=k"), "either renewed or released"},
		"match with force":          {parse("txn db db.if-metadata=m db.release=1 db.force=why"), "either renewed or released"},
		"release of too many":       {parse("txn db db.token=1 db.release=2"), "does not expect"},
		"renewal of a free lock":    {parse("txn a a.renew=5"), "does not expect"},
		"malformed session":         {parse("txn a a.acquire=k a.session=!short"), "the session id"},
		"marker with negative TTL":  {parse(renewal + " marker.ttl=-1"), "a marker needs"},
		"marker that lasts a year":  {parse(renewal + " marker.ttl=8760h"), "a marker needs"},
		"marker with a large value": {parse(renewal + " marker.value=" + strings.Repeat("v", MaxMarkerValue+1)), "a marker needs"},

		"period that ends before 0": {parse("task claim k job ttl=1 to=-1"), "end after its start"},
		"waiter that cannot start":  {parse("task claim k job ttl=1 every=100 from=100 to=200 wait=1 cannot-start=busy"), "must not wait"},
		"unknown success":           {unknownSuccess, "only a failed attempt"},
		"control without an action": {control(command.TaskControl_CONTROL_UNSPECIFIED), "pause, resume, trigger or stop"},
		"unknown action":            {control(99), "pause, resume, trigger or stop"},
	} {
		t.Run(name, func(t *testing.T) {
			table := newTable(testSettings())
			apply(t, table, setup)
			before := table.Hash()

			outs, _ := table.Apply(0, []*command.Command{c.cmd})
			if outs[0].Code != Invalid || !strings.Contains(outs[0].Detail, c.want) {
				t.Errorf("got code %d and %q, want Invalid and %q", outs[0].Code, outs[0].Detail, c.want)
			}
			if table.Hash() != before {
				t.Error("the command has changed the table")
			}
		})
	}
}
