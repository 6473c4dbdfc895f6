package run

import (
	"strings"
	"testing"

	dd "github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

func TestLoopPrintsItsDescriptionOnce(t *testing.T) {
	const afterProblem = `doubledutch: cannot schedule job "report"; still trying: the request was rejected
doubledutch: job "report" is scheduled
`
	for name, test := range map[string]struct {
		advice advice
		want   string
	}{
		"ordinary": {advice{Description: "Next times: soon."}, `job "report" is scheduled. Next times: soon.`},
		"warning":  {advice{Description: "Odd days.", Warning: true}, `warning: job "report" is scheduled. Odd days.`},
	} {
		t.Run(name, func(t *testing.T) {
			var stderr strings.Builder
			l := &loop{name: "report", console: &cmdutil.Console{Err: &stderr}}

			l.noteAccepted(test.advice)
			l.noteAccepted(test.advice)
			l.noteProblem(dd.ErrRefused)
			l.noteAccepted(test.advice)

			if want := "doubledutch: " + test.want + "\n" + afterProblem; stderr.String() != want {
				t.Errorf("the loop printed:\n%s\nwant:\n%s", stderr.String(), want)
			}
		})
	}
}
