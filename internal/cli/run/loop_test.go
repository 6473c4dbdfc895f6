package run

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	dd "github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// A scriptedJob responds according to the seconds since the start of its loop. Its advice is always
// to ask again in 5 seconds.
type scriptedJob struct {
	isDue      func(second int) (bool, error)
	child      func(second int) (code int, err error)
	childTakes time.Duration

	began  time.Time
	starts []int // the seconds at which children have started
	shown  []int // the seconds at which the loop has shown its presence
}

func (j *scriptedJob) showPresence(context.Context) { j.shown = append(j.shown, j.second()) }

func (j *scriptedJob) second() int { return int(time.Since(j.began).Seconds()) }

func (j *scriptedJob) ask(context.Context) (advice, error) {
	due, err := j.isDue(j.second())
	return advice{Due: due, AskIn: 5, Description: "Next times: soon."}, err
}

func (j *scriptedJob) runChild(advice) (code int, stop bool, err error) {
	j.starts = append(j.starts, j.second())
	code, err = j.child(j.second())
	time.Sleep(j.childTakes)
	return code, false, err
}

// loopFor runs the job in virtual time, until a signal arrives after d.
func (j *scriptedJob) loopFor(t *testing.T, d time.Duration) (printed string, err error) {
	var stderr strings.Builder
	synctest.Test(t, func(*testing.T) {
		j.began = time.Now()
		untilSignal := func(onSignal func()) func() bool {
			signal := time.AfterFunc(d-time.Since(j.began), onSignal)
			return func() bool { return !signal.Stop() }
		}

		err = (&loop{name: "report", job: j, console: &cmdutil.Console{Err: &stderr}, untilSignal: untilSignal}).run()
	})
	return stderr.String(), err
}

func TestLoopPacesItsChildren(t *testing.T) {
	alwaysDue := func(int) (bool, error) { return true, nil }
	exitsWith := func(code int) func(int) (int, error) {
		return func(int) (int, error) { return code, nil }
	}

	for name, test := range map[string]struct {
		job        scriptedJob
		seconds    int
		wantStarts []int
	}{
		"command fails": {
			scriptedJob{isDue: alwaysDue, child: exitsWith(1)},
			22,
			[]int{0, 5, 10, 15, 20},
		},
		"pause counts from the advice": {
			scriptedJob{isDue: alwaysDue, child: exitsWith(0), childTakes: 3 * time.Second},
			14,
			[]int{0, 5, 10},
		},
		"child finds no server": {
			scriptedJob{isDue: alwaysDue, child: exitsWith(exitcode.RunUnavailable)},
			142,
			[]int{0, 5, 10, 70, 130},
		},
		"child cannot be created": {
			scriptedJob{isDue: alwaysDue, child: func(int) (int, error) { return 0, errors.New("no memory") }},
			142,
			[]int{0, 5, 10, 70, 130},
		},
		"rejections end": {
			scriptedJob{isDue: alwaysDue, child: func(second int) (int, error) {
				if second < 30 {
					return exitcode.RunFailed, nil
				}
				return 0, nil
			}},
			82,
			[]int{0, 5, 10, 70, 75, 80},
		},
		"another host takes the run": {
			scriptedJob{isDue: func(second int) (bool, error) { return second != 20, nil }, child: exitsWith(exitcode.RunFailed)},
			62,
			[]int{0, 5, 10, 25, 30, 35},
		},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := test.job.loopFor(t, time.Duration(test.seconds)*time.Second); err != nil {
				t.Fatal(err)
			}
			if !slices.Equal(test.job.starts, test.wantStarts) {
				t.Errorf("children started at the seconds %v, want %v", test.job.starts, test.wantStarts)
			}
		})
	}
}

func TestLoopShowsItsPresenceOnlyWhileAChildRuns(t *testing.T) {
	job := scriptedJob{
		isDue:      func(second int) (bool, error) { return second == 0, nil },
		child:      func(int) (int, error) { return 0, nil },
		childTakes: 50 * time.Second,
	}

	if _, err := job.loopFor(t, 2*time.Minute); err != nil {
		t.Fatal(err)
	}

	if want := []int{15, 30, 45}; !slices.Equal(job.shown, want) {
		t.Errorf("the loop showed its presence at the seconds %v, want %v", job.shown, want)
	}
}

func TestLoopPrintsAProblemAtItsStartHourlyAndAtItsEnd(t *testing.T) {
	job := scriptedJob{isDue: func(second int) (bool, error) {
		switch minute := second / 60; {
		case 1 <= minute && minute < 90:
			return false, cmdutil.Explain(dd.ErrUnavailable)
		case 90 <= minute && minute < 100:
			return false, dd.ErrRefused
		}
		return false, nil
	}}

	printed, err := job.loopFor(t, 100*time.Minute+maxPauseAfterError+time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}

	want := `doubledutch: job "report" is scheduled. Next times: soon.
doubledutch: cannot schedule job "report"; still trying: no server is available
doubledutch: cannot schedule job "report"; still trying: no server is available
doubledutch: cannot schedule job "report"; still trying: the request was rejected
doubledutch: job "report" is scheduled
`
	if printed != want {
		t.Errorf("the loop printed:\n%s\nwant:\n%s", printed, want)
	}
}

func TestLoopFailsIfItsFirstQuestionIsRejected(t *testing.T) {
	job := scriptedJob{isDue: func(int) (bool, error) { return false, dd.ErrRefused }}

	_, err := job.loopFor(t, time.Hour)

	if !errors.Is(err, dd.ErrRefused) || exitcode.Of(err) != exitcode.RunFailed {
		t.Errorf("got %v with exit code %d, want the rejection with %d", err, exitcode.Of(err), exitcode.RunFailed)
	}
}

func TestLoopOutlastsARejectionAfterAnOutageAtItsStart(t *testing.T) {
	job := scriptedJob{isDue: func(second int) (bool, error) {
		switch {
		case second < 60:
			return false, dd.ErrUnavailable
		case second < 120:
			return false, dd.ErrRefused
		}
		return false, nil
	}}

	printed, err := job.loopFor(t, time.Hour)

	want := `still trying: the request was rejected
doubledutch: job "report" is scheduled. Next times: soon.
`
	if err != nil || !strings.HasSuffix(printed, want) {
		t.Errorf("the loop returned %v, and printed:\n%s\nwant the end:\n%s", err, printed, want)
	}
}
