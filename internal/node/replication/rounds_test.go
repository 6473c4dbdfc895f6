package replication

import (
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/node/raftutil"
)

// Who asks while a round is under way is served by the next one, which began after its call.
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
			t.Errorf("%d rounds for ten that came one after the other", asked)
		}
	})
}
