package raftutil_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/node/raftutil"
)

// entries returns the entries with the indexes from and to, and those between.
func entries(kind raft.LogType, from, to uint64) []*raft.Log {
	var es []*raft.Log
	for i := from; i <= to; i++ {
		es = append(es, &raft.Log{Index: i, Term: 1, Type: kind})
	}
	return es
}

func TestLeaderDoesNotWaitForItsDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := NewLog()
		leads := true
		l := raftutil.NewParallelLog(disk, func() bool { return leads })
		store := func(es []*raft.Log) <-chan error {
			done := make(chan error, 1)
			go func() { done <- l.StoreLogs(es) }()
			synctest.Wait()
			return done
		}
		isDone := func(what string, done <-chan error, want bool) {
			t.Helper()
			select {
			case err := <-done:
				if err != nil || !want {
					t.Errorf("%s: returned early or failed: %v", what, err)
				}
			default:
				if want {
					t.Errorf("%s: is still blocked", what)
				}
			}
		}

		isDone("the first entry of a term", store(entries(raft.LogNoop, 1, 1)), true)
		disk.Gate.Lock()
		isDone("commands", store(entries(raft.LogCommand, 2, 3)), true)
		isDone("more commands", store(entries(raft.LogCommand, 4, 4)), true)
		last, err := l.LastIndex()
		if err != nil || last != 4 {
			t.Errorf("the last is %d, %v", last, err)
		}
		for i := range uint64(6) {
			var e raft.Log
			if err := l.GetLog(i, &e); (err == nil) != (i >= 1 && i <= 4) || err == nil && e.Index != i {
				t.Errorf("entry %d: %+v, %v", i, e, err)
			}
		}
		for commit, want := range map[uint64]uint64{0: 0, 1: 1, 2: 1, 4: 1} {
			req := &raft.AppendEntriesRequest{LeaderCommitIndex: commit}
			if got := l.CapCommitIndex(req); got.LeaderCommitIndex != want || req.LeaderCommitIndex != commit || (got == req) != (commit == want) {
				t.Errorf("at commit index %d, followers are sent %d", commit, got.LeaderCommitIndex)
			}
		}
		applied := make(chan error, 1)
		go func() { applied <- l.AwaitSynced(3) }()
		early := make(chan error, 1)
		go func() { early <- l.AwaitSynced(1) }()
		members := store(entries(raft.LogConfiguration, 5, 5))
		cut := make(chan error, 1)
		go func() { cut <- l.DeleteRange(1, 2) }()
		synctest.Wait()
		isDone("a synced entry", early, true)
		isDone("an unsynced entry", applied, false)
		isDone("a configuration change", members, false)
		isDone("a truncation", cut, false)
		disk.Gate.Unlock()
		synctest.Wait()
		isDone("the formerly unsynced entry", applied, true)
		isDone("a configuration change", members, true)
		isDone("a truncation", cut, true)
		first, _ := disk.FirstIndex()
		if last, _ = disk.LastIndex(); first != 3 || last != 5 || l.SyncedUpTo(9) != 9 {
			t.Errorf("on disk are %d to %d", first, last)
		}

		leads = false
		disk.Gate.Lock()
		follows := store(entries(raft.LogCommand, 6, 6))
		isDone("a follower's append", follows, false)
		disk.Gate.Unlock()
		synctest.Wait()
		isDone("a follower's append", follows, true)
	})
}

func TestFailedParallelWriteIsPermanent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := NewLog()
		l := raftutil.NewParallelLog(disk, func() bool { return true })
		disk.Gate.Lock()
		if err := l.StoreLogs(entries(raft.LogCommand, 1, 2)); err != nil {
			t.Fatal(err)
		}
		waits := make(chan error, 1)
		go func() { waits <- l.AwaitSynced(1) }()
		broken := errors.New("the disk is broken")
		disk.Err = broken
		disk.Gate.Unlock()
		synctest.Wait()
		disk.Gate.Lock() // the disk recovers, but the log stays failed
		disk.Err = nil
		disk.Gate.Unlock()
		for what, err := range map[string]error{
			"pending wait": <-waits, "new wait": l.AwaitSynced(2), "flush": l.Flush(), "commands": l.StoreLogs(entries(raft.LogCommand, 3, 3)),
			"others": l.StoreLogs(entries(raft.LogNoop, 3, 3)), "DeleteRange": l.DeleteRange(1, 2),
		} {
			if !errors.Is(err, broken) {
				t.Errorf("%s: %v", what, err)
			}
		}
		if last, _ := disk.LastIndex(); last != 0 || l.SyncedUpTo(5) != 0 {
			t.Errorf("on disk is %d, but %d is reported as synced", last, l.SyncedUpTo(5))
		}
	})
}

// While the leader's disk is blocked, an entry reaches the followers' logs but no node applies it.
func TestEntryNotAppliedUntilLeaderHasSynced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var disks Disks
		c := OpenTrioWith(t, disks.Simulation())
		name, leader := c.Leader()
		MustAcquire(t, leader, AcquireCmd("db", "a", 0), locktable.Granted)
		time.Sleep(time.Second)
		before, err := disks.Log(name).LastIndex()
		if err != nil {
			t.Fatal(err)
		}
		disks.Log(name).Gate.Lock()
		got := StartWaiter(t.Context(), c.Followers()[0], "b")
		other := make(chan error, 1)
		go func() {
			_, err := leader.Acquire(t.Context(), AcquireCmd("other", "c", 0), node.Policy{})
			other <- err
		}()
		time.Sleep(900 * time.Millisecond) // any longer, and the leader would give up leadership
		for _, f := range c.Followers() {
			if last := f.Raft().LastIndex(); last <= before {
				t.Errorf("a follower has nothing after %d", before)
			}
			if applied := f.FSM.AppliedIndex(); applied > before {
				t.Errorf("a follower has applied %d, and the leader has written %d", applied, before)
			}
		}
		if applied := leader.FSM.AppliedIndex(); applied > before {
			t.Errorf("the leader has applied %d, and has written %d", applied, before)
		}
		AssertPending(t, got)
		select {
		case err := <-other:
			t.Errorf("the leader has responded, %v", err)
			other <- err // for the receive below
		default:
		}
		disks.Log(name).Gate.Unlock()
		if err := <-other; err != nil {
			t.Error(err)
		}
		MustRelease(t, leader, "db", "a")
		if a := Receive(t, got); a.Err != nil || a.Out.Code != locktable.Granted {
			t.Errorf("got code %d, error %v", a.Out.Code, a.Err)
		}
	})
}

// Raft stores, reads and applies the entry while it handles one request. It would skip the placeholder,
// and the node would lack those commands (S14).
func TestStoredEntryReplacesPhantom(t *testing.T) {
	l := raftutil.NewParallelLog(NewLog(), func() bool { return false })
	l.SetPhantom(5)
	if err := l.StoreLogs(entries(raft.LogCommand, 5, 5)); err != nil {
		t.Fatal(err)
	}
	var entry raft.Log
	if err := l.GetLog(5, &entry); err != nil || entry.Type != raft.LogCommand {
		t.Errorf("got the entry %+v, error %v", entry, err)
	}
}

// GetLog sees without a lock that an entry is pending, so the write can finish before it looks it up.
func TestWrittenEntryIsNoLongerPending(t *testing.T) {
	l := raftutil.NewParallelLog(NewLog(), func() bool { return true })
	if err := errors.Join(l.StoreLogs(entries(raft.LogCommand, 1, 1)), l.Flush()); err != nil {
		t.Fatal(err)
	}
	if entry := l.PendingEntry(1); entry != nil {
		t.Errorf("got the pending entry %+v", entry)
	}
}
