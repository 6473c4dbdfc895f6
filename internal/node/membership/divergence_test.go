package membership_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

func TestEveryNodeReportsADivergenceOnceAndKeepsServing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.OpenTrio(t)
		work := func(prefix string) {
			for i := range 4 {
				nodetest.MustPropose(t, c.Nodes["n1"], nodetest.TryLockCmd(fmt.Sprint(prefix, i+1)), locktable.Granted)
				time.Sleep(5 * time.Second)
			}
		}
		check := func(want string, logLines int) {
			t.Helper()
			for name, n := range c.Nodes {
				got := ""
				for _, m := range n.Members(t.Context()) {
					if m.Diverged {
						got += m.Name
					}
				}
				if compared := n.ClusterStats().ComparedIndex; got != want || compared == 0 || !n.Status().Ready {
					t.Errorf("%s names %q up to entry %d, want %q; its status is %+v", name, got, compared, want, n.Status())
				}
			}
			if log := c.Logs.String(); strings.Count(log, "the nodes disagree") != logLines {
				t.Errorf("want %d reports in the log:\n%s", logLines, log)
			}
		}
		work("a")
		check("", 0)

		c.Nodes["n2"].FSM.View(func(table *locktable.Table) {
			table.Apply(table.Now(), []*command.Command{nodetest.TryLockCmd("planted")})
		})
		work("b")
		check("n2", 3)
	})
}
