package diagnostics

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// rows surveys the scene, and returns one "kind names" for each row of its table.
func (s *scene) rows() string {
	var waits WaitGraph
	table := NewTriage(10)
	for _, l := range s.table.Locks("", "", 1000, MaxHolders) {
		found := Analyze(&l, s.table, &Incidents{}, s.table.Now())
		table.Add(found)
		waits.Add(&l, found, s.table, s.table.Now())
	}
	table.AddDeadlocks(waits.Deadlocks())
	rows, truncated := table.Rows()
	if truncated != nil {
		s.t.Error("the table is truncated")
	}
	var lines []string
	for i := range rows {
		lines = append(lines, fmt.Sprint(rows[i].Kind, " ", strings.Join(rows[i].Names, ",")))
	}
	return strings.Join(lines, "; ")
}

// play runs steps such as "ann+a", in which ann acquires a, and "ann?b", in which she waits for b.
// A name that ends in a slash is a subtree lock, and one that starts with "pool" has two permits.
// A step that is a duration lets time pass.
func (s *scene) play(steps string) {
	for step := range strings.FieldsSeq(steps) {
		if d, err := time.ParseDuration(step); err == nil {
			s.pass(d)
			continue
		}
		i := strings.IndexAny(step, "+?")
		a := &command.Acquire{Owner: step[:i], Name: step[i+1:], Tree: strings.HasSuffix(step, "/")}
		if strings.HasPrefix(a.GetName(), "pool") {
			a.Slots = 2
		}
		if step[i] == '+' {
			s.holdAndRenew(a)
		} else {
			s.wait(a)
		}
	}
}

func TestProbableDeadlocks(t *testing.T) {
	for name, c := range map[string]struct{ steps, want string }{
		"two owners":             {"ann+a bob+b ann?b bob?a 1m", "probable_deadlock a,b"},
		"three owners":           {"ann+c bob+b cy+a ann?b bob?a cy?c 1m", "probable_deadlock a,b,c"},
		"two cycles":             {"ann+a bob+b cy+c di+d ann?b bob?a cy?d di?c 1m", "probable_deadlock a,b; probable_deadlock c,d"},
		"a victim outside":       {"ann+b bob+c cy+a di?a cy?b ann?c bob?b 1m", "probable_deadlock b,c; long_hold a"},
		"deep in the queue":      {"ann+a bob+b " + strings.Repeat("other?a ", 2*MaxHolders) + "ann?b bob?a 1m", "probable_deadlock a,b"},
		"through a subtree":      {"ann+t/ bob+b ann?b bob?t/x 1m", "probable_deadlock b,t/"},
		"young leases":           {"ann+a bob+b ann?b bob?a 20s", ""},
		"young requests":         {"ann+a bob+b 1m ann?b bob?a 5s", "long_hold a; long_hold b"},
		"a chain":                {"ann+a bob+b ann?b cy?a 1m", "long_hold a; long_hold b"},
		"one owner":              {"ann+a ann+b ann?b ann?a 1m", "long_hold a; long_hold b"},
		"no owner":               {"+a bob+b ?b bob?a 1m", "long_hold a; long_hold b"},
		"request before lease":   {"bob+b ann?b 1s ann+a bob?a 1m", "long_hold b; long_hold a"},
		"another permit may end": {"ann+pool cy+pool bob+b ann?b bob?pool 1m", "long_hold b; long_hold pool"},
	} {
		s := newScene(t)
		s.play(c.steps)
		if got := s.rows(); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestLeaseOfUsualLengthIsInNoDeadlock(t *testing.T) {
	s := newScene(t)
	s.work(10 * time.Minute)
	s.play("ann+a bob+b ann?b bob?a 1m")
	if got := s.rows(); got != "long_hold b" {
		t.Errorf("got %q", got)
	}
}

func TestSharedOwnerIsPointedOut(t *testing.T) {
	s := newScene(t)
	s.play("ann+a ann+b ann?b ann?a 1m")
	s.want("a", "long_hold", "A waiter has the same owner")
}
