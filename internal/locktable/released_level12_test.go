package locktable

import (
	"fmt"
	"strings"
	"time"
)

// This file has the cases of level 12 for the golden log.

// addScript adds one entry for each line. A line such as "pause 1s" delays the next entry instead.
func (b *logBuilder) addScript(script string) {
	now := b.table.Now()
	for line := range strings.Lines(script) {
		seconds, isPause := strings.CutPrefix(strings.TrimSpace(line), "pause ")
		if !isPause {
			b.add(now, parseEntry(b.table, line)...)
			continue
		}

		pause, err := time.ParseDuration(seconds)
		if err != nil {
			panic(err)
		}
		now = now.Add(pause)
	}
	b.model.token = b.table.Stats().LastToken // the model lacks the newer rules for schedules
}

// The owners of two access tokens, as options of a command.
var (
	byCI  = "owner=" + Verified("ci", "runner")
	byWeb = "owner=" + Verified("web", "server")
)

// level12Cases returns all cases but level12Cap. They leave no claims or tasks behind.
func level12Cases() string {
	return level12Deadlines + level12Tokens +
		stepBackScript(30) + forgetKindsOfRuns() +
		stepBackScript(2) + level12State + forgetKindsOfRuns()
}

// level12State builds a state with every snapshot field of level 12, and takes it apart again. The
// tasks of stepBackScript and some large metadata make it the largest state, and so the golden snapshot.
var level12State = `limit paused 2; limit paused pause; acquire pa paused ttl=9 wait=9
acquire sa plain ttl=9
break plain stop token=$LAST owner=ops reason=hangs
acquire sb set=m1,m2:2of4 ttl=9 lock-delay=1 metadata=set
break m2 stop token=$LAST reason=hangs
session open sc ttl=9; acquire sd told session=sc; acquire se untold session=sc; acquire sf kept session=sc
break told stop token=$LAST; break untold stop token=$LAST; renew sd
session open sg ttl=9 ` + byCI + `; acquire sh ended session=sg; acquire si ended ttl=9 wait=9 ` + byCI + `; task claim sj kept ttl=9 ` + byCI + `
end-sessions of=ci
task claim sk deleted ttl=9 metadata=` + strings.Repeat("large", 200) + `; task claim sl deleted ttl=9 wait=9
task forget deleted stop token=$LAST
acquire sm plain ttl=9 wait=9; release sa; release sh; task finish sk deleted; task fail sj kept
end-sessions now; end-sessions now of=ci
task forget deleted; task forget kept; limit paused; reset m* delay
`

// level12Deadlines has the cases in which time passes: the expiry of stopping leases, the estimate for a
// held-up queue, and a history that has too many leases or too much text.
var level12Deadlines = `configure
acquire ta private ttl=2 lock-delay=1; acquire tb private ttl=1 wait=9
break private stop token=$LAST owner=ops reason=hangs
session open tc ttl=2; acquire td told session=tc; acquire te untold session=tc; task claim tf deleted session=tc
break told stop token=$LAST; break untold stop token=$LAST; task forget deleted stop token=$LAST
acquire tg permits slots=2 ttl=1; acquire th stuck ttl=60
pause 1s
renew ta; renew td; task renew tf deleted; session renew tc; acquire ti told session=tc wait=1
acquire tj set=permits:2,stuck ttl=1 wait=9; acquire tk permits slots=2 ttl=1; acquire tl permits slots=2 ttl=1 wait=1
pause 1s
poll tb
pause 1s
release tj; acquire tm permits slots=2 ttl=1 take=2; acquire tn permits slots=2 ttl=1
configure max-history=3
acquire fa fair ttl=1 ` + byWeb + `; release fa
acquire fb fair ttl=1 ` + byCI + `; release fb; acquire fc fair ttl=1 ` + byCI + `; release fc
acquire fd fair ttl=1 ` + byCI + `; release fd
configure max-text=1600
acquire tq text ttl=1 owner=` + Verified("ci", strings.Repeat("long", 30)) + `; release tq
acquire tr text ttl=1 owner=` + Verified("web", "short") + `; release tr
acquire ts text ttl=1 owner=` + Verified("ci", strings.Repeat("long", 30)) + `; release ts
end-sessions now
`

// level12Now is a full hour in 2027, in Unix seconds.
const level12Now = 1_800_000_000

// level12Tokens has readings that raise the fencing tokens: after 2026, beside an expiry, and from a high
// epoch, where the fencing tokens are far ahead of the clock.
const level12Tokens = `configure; calendar at=1790000000; acquire ua reading ttl=1; acquire ub reading ttl=1 wait=9
pause 1s
calendar at=1790000100
calendar at=2500000000; calendar force at=1790000200; acquire uc epoch ttl=1
calendar at=1790000300; acquire ud epoch2 ttl=1
end-sessions now
`

// kindsOfRuns has a task for each kind of run, and the commands that bring it about. stepBackScript
// replaces the words in capitals.
var kindsOfRuns = []struct{ task, commands string }{
	{"done", "CLAIM; task finish KEY TASK"},
	{"failed", "CLAIM attempts=1; task fail KEY TASK"},
	{"retrying", "CLAIM retry=60; task fail KEY TASK"},
	{"running", "CLAIM"},
	{"waiting", "CLAIM; task claim KEYw TASK ttl=60 wait=-1 SCHEDULE"},
	{"reserved", "CLAIM reserve=1"},
	{"skipped", "CLAIM start-within=30"},
	{"unstarted", "CLAIM cannot-start=busy"},
	{"settled", "CLAIM cannot-start=busy; task settle TASK done SLOT"},
	{"manual", "CLAIM cannot-start=busy; task trigger TASK owner=ops; CLAIM; task finish KEY TASK"},
	{"paused", "CLAIM cannot-start=busy; task pause TASK owner=ops"},
	{"resumed", "CLAIM cannot-start=busy; task pause TASK owner=ops; task resume TASK owner=ops"},
	{"unscheduled", "task claim KEY TASK ttl=60 keep=-1 SLOT; task finish KEY TASK"},
}

// stepBackScript puts the wall clock ahead by whole hours, starts each kind of run, and steps back. The
// hosts then call at the right time, and again when the early runs' time has come.
func stepBackScript(hours int) string {
	var script strings.Builder
	early := level12Now + hours*3600
	for round, start := range []int{early, level12Now, early} {
		fmt.Fprintf(&script, "calendar force at=%d\n", start+60)
		for _, kind := range kindsOfRuns {
			commands := kind.commands
			if round > 0 {
				commands = "CLAIM; task finish KEY TASK"
			}
			slot := fmt.Sprintf("from=%d to=%d", start, start+3600)
			commands = strings.ReplaceAll(commands, "CLAIM", "task claim KEY TASK ttl=60 keep=-1 SCHEDULE")
			commands = strings.NewReplacer(
				"KEY", fmt.Sprint(kind.task, hours, "r", round), "TASK", kind.task, "SCHEDULE", "every=3600 "+slot, "SLOT", slot,
			).Replace(commands)
			script.WriteString(commands + "\n")
		}
	}
	return script.String()
}

func forgetKindsOfRuns() string {
	var script strings.Builder
	script.WriteString("end-sessions now")
	for _, kind := range kindsOfRuns {
		script.WriteString("; task forget " + kind.task)
	}
	return script.String() + "\n"
}

// level12Cap makes the clock jump between 2026 and 2169 until readings no longer raise the fencing
// tokens. It comes last, because that is permanent.
var level12Cap = "configure; end-sessions now\n" +
	strings.Repeat("calendar force at=1767225600; calendar at=6267225600\n", 11) +
	"acquire va capped ttl=1\ncalendar at=6267225700; acquire vb capped2 ttl=1\n"
