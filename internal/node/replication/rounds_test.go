package replication

import (
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/node/raftutil"
)

// Callers that arrive during a round share the next one.
func TestRoundsAreShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := sharedRounds{running: raftutil.NewMutex()}
		asked := 0
		release := make(chan struct{})
		ask := func() error {
			asked++
			<-release
			return nil
		}
		done := make(chan error, 10)
		for range 10 {
			go func() { done <- r.share(ask) }()
			synctest.Wait()
		}
		close(release)
		for range 10 {
			if err := <-done; err != nil {
				t.Error(err)
			}
		}
		if asked != 2 {
			t.Errorf("got %d rounds for ten concurrent callers, want 2", asked)
		}
	})
}
