package task_test

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/diagnostics"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// This file acts as an operator who is paged, fixes the cause, and then does exactly what a finding
// advises. The Prometheus alerts refer to the same advice.

// maxRemedyTicks is enough for a long run to end, and for several steps after it.
const maxRemedyTicks = 60

// advisedCommand matches the commands in a finding's advice. The name is optional.
var advisedCommand = regexp.MustCompile(`"doubledutch task (trigger|settle)(?: ` + taskName + `)?(?: (retry|done))?(?: --token (\d+))?"`)

// remedy is the operator's work on the errors of the job. Meanwhile the hosts call, and their attempts succeed.
type remedy struct {
	ticks int
	// manual is the run that the operator has triggered. standsFor are the scheduled runs that had failed
	// or were running then, whose work it was meant to do.
	manual    *run
	standsFor []*run
}

// errorFindings returns the findings that page an operator about a run.
func (w *world) errorFindings() []diagnostics.Finding {
	report, hasRecord := w.table.TaskReport(taskName)
	if !hasRecord {
		return nil
	}
	return slices.DeleteFunc(diagnostics.NewTaskClock(w.oracle.wall).Analyze(&report), func(f diagnostics.Finding) bool {
		return !f.NeedsAction() || f.Kind == diagnostics.TaskNameReused
	})
}

// followAdvice takes the next step of a remedy. The remedy lasts until the job is idle without an error.
func (w *world) followAdvice() {
	found, o := w.errorFindings(), w.oracle
	switch {
	case w.remedy == nil && (len(found) == 0 || !w.chance(8)):
		return
	case w.remedy == nil:
		o.say("an operator starts to follow the advice")
		w.remedy, w.outage = &remedy{}, 0
	case len(found) == 0 && w.claimant == nil && o.requested == nil && !o.isDue() && o.elapsed >= w.remedy.lastRetry():
		o.say("the errors have cleared")
		w.remedy = nil
		w.remedies++
		return
	}
	if w.remedy.ticks++; len(found) > 0 && w.remedy.ticks > maxRemedyTicks {
		o.fail("the advice has not cleared this: %s %s", found[0].Text, found[0].Advice)
	} else if len(found) > 0 {
		w.follow(pick(w.rand, found...).Advice)
	}
}

// lastRetry returns when the last retry delay ends among the runs for which the manual run stands.
func (m *remedy) lastRetry() (at time.Duration) {
	for _, r := range m.standsFor {
		at = max(at, r.nextAttempt)
	}
	return at
}

// follow runs the first command in the advice. If the outcome is unknown, it runs one of the two.
func (w *world) follow(advice string) {
	commands, o := advisedCommand.FindAllStringSubmatch(advice, -1), w.oracle
	if len(commands) == 0 {
		if !strings.Contains(advice, "Wait for") && !strings.Contains(advice, "let it finish") {
			o.fail("this advice has no step: %s", advice)
		}
		return
	}
	c := commands[0]
	if strings.Contains(advice, "Find out whether") {
		c = pick(w.rand, commands...)
	}
	o.say("the operator runs %s", c[0])
	if c[1] == "trigger" {
		w.triggerAsAdvised()
		return
	}
	token, _ := strconv.ParseUint(c[3], 10, 64)
	verdict := map[string]command.TaskVerdict{"retry": retry, "done": done}[c[2]]
	r := o.runOfAttempt(token)
	if r == nil || r.succeeded {
		o.fail("this advice names no run that needs a verdict: %s", advice)
		return
	}
	pending, mayEndRequest := o.requested, verdict == done && o.requestYieldsTo(r)
	o.settled(r, verdict == done)
	if out := w.apply(command.FromSettleTask(&command.SettleTask{Name: taskName, Token: token, Verdict: verdict, Owner: "operator"})); out.Code != locktable.Done {
		o.fail("the advised verdict was rejected: %s", out.Detail)
	}
	if mayEndRequest { // it does unless another run has followed r
		if o.requested = nil; w.isRequested() {
			o.requested = pending
		}
	}
	w.deliver()
}

func (w *world) isRequested() bool {
	report, _ := w.table.TaskReport(taskName)
	return report.Requested
}

func (w *world) triggerAsAdvised() {
	o, m := w.oracle, w.remedy
	if o.requested != nil && !o.requested.manual {
		o.fail("the advised trigger would be rejected")
	}
	report, _ := w.table.TaskReport(taskName)
	trigger := &command.ControlTask{Action: command.TaskControl_CONTROL_TRIGGER}
	if objection := diagnostics.NewTaskClock(o.wall).Objection(&report, trigger); objection != "" {
		o.fail("the frontend would reject the advised trigger: %s", objection)
	}

	m.standsFor = nil
	for _, r := range o.runs {
		if r == o.attempt.run || r.total > 0 && !r.ended && !r.succeeded && o.wall.Before(r.lastEnd) {
			m.standsFor = append(m.standsFor, r)
		}
	}
	w.trigger()
	m.manual = cmp.Or(o.requested, o.attempt.sharedWith)
}

// checkNoRepeat checks that the attempt that has just started does not repeat a success of the remedy.
func (w *world) checkNoRepeat() {
	m, o := w.remedy, w.oracle
	if m == nil || m.manual == nil {
		return
	}
	if o.attempt.run == m.manual && o.successes.ofAttempt.After(m.manual.scheduled) {
		o.fail("the advised manual run repeats an attempt that has succeeded since the trigger")
	}
	if m.manual.succeeded && slices.Contains(m.standsFor, o.attempt.run) {
		o.fail("this retry repeats the advised manual run, which has succeeded")
	}
}

// runOfAttempt returns the run whose last attempt had a fencing token, or nil.
func (o *oracle) runOfAttempt(token uint64) *run {
	for _, r := range o.runs {
		if r.token == token && r.total > 0 {
			return r
		}
	}
	return nil
}
