package fsm_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/backup"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/node/fsm"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

// mustBackUp returns a complete backup of n.
func mustBackUp(t *testing.T, n *Node) []byte {
	t.Helper()
	r, err := n.Backup(t.Context(), "1.2.3")
	if err != nil {
		t.Fatal(err)
	}
	data, err := io.ReadAll(r)
	if err = errors.Join(err, r.Close()); err != nil {
		t.Fatal(err)
	}
	return data
}

func mustReadBackup(t *testing.T, data []byte) *node.Image {
	t.Helper()
	i, err := node.ReadBackup(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	return i
}

// populate creates one of everything: a lease, waiters, a session with a lease, and a used lock
// key.
func populate(t *testing.T, n *Node) {
	t.Helper()
	MustAcquire(t, n, AcquireCmd("db", "a", 0), locktable.Granted)
	MustPropose(t, n, command.FromAcquire(AcquireCmd("db", "b", time.Hour)), locktable.Waiting)
	MustPropose(t, n, command.FromAcquire(AcquireCmd("db", "c", time.Hour)), locktable.Waiting)
	MustPropose(t, n, command.FromOpenSession(&command.OpenSession{Id: Key("s"), Ttl: int64(time.Hour)}), locktable.Opened)
	inSession := AcquireCmd("file", "d", 0)
	inSession.Session, inSession.Ttl = Key("s"), 0
	MustAcquire(t, n, inSession, locktable.Granted)
	MustAcquire(t, n, AcquireCmd("old", "e", 0), locktable.Granted)
	MustRelease(t, n, "old", "e")
}

// A restored cluster has all the state of the backup, and issues higher fencing tokens than the
// lost cluster ever did.
func TestRestoreKeepsStateAndRaisesFencingTokens(t *testing.T) {
	lost := Open(t, "")
	populate(t, lost)
	held := MustAcquire(t, lost, AcquireCmd("db", "a", 0), locktable.Granted)
	data := mustBackUp(t, lost)
	var newest locktable.Outcome
	for i := range 100 {
		newest = MustAcquire(t, lost, AcquireCmd(fmt.Sprint("later", i), fmt.Sprint(i, "later"), 0), locktable.Granted)
	}

	i := mustReadBackup(t, data)
	h := i.Header()
	if h.ClusterID != lost.Store.ClusterID() || h.Node != lost.Store.Name() || h.Server != "1.2.3" || h.Index == 0 ||
		h.Epoch != h.LastToken>>40 || h.LastToken <= held.Token || h.Locks != 2 || h.Holds != 2 || h.Waiters != 2 || h.Sessions != 1 {
		t.Errorf("got header %+v", h)
	}
	dir := filepath.Join(t.TempDir(), "data")
	p, err := i.Bootstrap(node.BootstrapOptions{Dir: dir, Name: "n1", Now: time.Now()})
	if err != nil || p.Epoch < h.Epoch || p.Name != "n1" || p.ClusterID == h.ClusterID {
		t.Fatalf("got %+v, %v", p, err)
	}

	n := Open(t, dir)
	if again := MustAcquire(t, n, AcquireCmd("db", "a", 0), locktable.Granted); again.Token != held.Token {
		t.Errorf("the lease came back with token %d, had %d", again.Token, held.Token)
	}
	next := MustAcquire(t, n, AcquireCmd("new", "x", 0), locktable.Granted)
	if next.Token < held.Token+1<<38 || next.Token <= newest.Token { // the lead is 2^39
		t.Errorf("got token %d after the restore, %d before", next.Token, newest.Token)
	}
	MustPropose(t, n, command.FromRenewSession(&command.RenewSession{Id: Key("s")}), locktable.Renewed)
	MustAcquire(t, n, AcquireCmd("old", "e", 0), locktable.KeySpent)
	MustRelease(t, n, "db", "a")
	if again := MustAcquire(t, n, AcquireCmd("db", "b", 0), locktable.Granted); again.Token <= next.Token {
		t.Errorf("the first in the queue got token %d", again.Token)
	}
	MustRelease(t, n, "db", "b")
	MustAcquire(t, n, AcquireCmd("db", "c", 0), locktable.Granted)

	// Cluster time does not go back.
	if now := n.FSM.Now(); now < locktable.Time(h.Time) {
		t.Errorf("the clock says %v, in the backup it was %v", now, h.Time)
	}
	// Nodes of the two clusters reject each other because of their cluster IDs.
	if n.Store.ClusterID() == lost.Store.ClusterID() {
		t.Error("the restored cluster has the ID of the lost one")
	}
}

// A lease that was about to expire in the backup may have been renewed later, so it gets its full
// TTL.
func TestRestoreRestartsTTLs(t *testing.T) {
	lost := Open(t, "")
	MustAcquire(t, lost, AcquireCmd("db", "a", 0), locktable.Granted) // a TTL of 30 s
	i := mustReadBackup(t, mustBackUp(t, lost))
	i.Table().Apply(i.Table().Now().Add(25*time.Second), nil)
	dir := filepath.Join(t.TempDir(), "data")
	if _, err := i.Bootstrap(node.BootstrapOptions{Dir: dir}); err != nil {
		t.Fatal(err)
	}
	back, err := node.ReadDir(dir, nil, "v")
	if err != nil {
		t.Fatal(err)
	}
	l, ok := back.Table().Lock("db", 1)
	if !ok || l.Holders[0].Deadline != back.Table().Now().Add(30*time.Second) {
		t.Errorf("%+v at %v", l, back.Table().Now())
	}
}

func TestRestoreWithAnEpoch(t *testing.T) {
	data := mustBackUp(t, Open(t, ""))
	if p, err := mustReadBackup(t, data).Bootstrap(node.BootstrapOptions{Dir: filepath.Join(t.TempDir(), "a"), Epoch: 7000}); err != nil || p.Epoch != 7000 {
		t.Errorf("got epoch %d, %v", p.Epoch, err)
	}
	dir := filepath.Join(t.TempDir(), "b")
	if _, err := mustReadBackup(t, data).Bootstrap(node.BootstrapOptions{Dir: dir, Epoch: locktable.MaxEpoch + 1}); !errors.Is(err, locktable.ErrNoEpoch) {
		t.Errorf("got %v", err)
	}
	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the directory is there: %v", err)
	}
}

func TestRestoredServerRestarts(t *testing.T) {
	lost := Open(t, "")
	populate(t, lost)
	dir := filepath.Join(t.TempDir(), "data")
	if _, err := mustReadBackup(t, mustBackUp(t, lost)).Bootstrap(node.BootstrapOptions{Dir: dir}); err != nil {
		t.Fatal(err)
	}
	var token uint64
	for i := range 3 {
		n := Open(t, dir)
		o := MustAcquire(t, n, AcquireCmd(fmt.Sprint("lock", i), fmt.Sprint(i, "k"), 0), locktable.Granted)
		if o.Token <= token {
			t.Errorf("got token %d after %d", o.Token, token)
		}
		token = o.Token
		MustAcquire(t, n, AcquireCmd("db", "x", 0), locktable.Held)
		if i == 1 {
			MustSnapshot(t, n)
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// A backup shows the state at the time of the request, despite releases and a snapshot while it is
// read.
func TestBackupIsPointInTime(t *testing.T) {
	n := Open(t, t.TempDir())
	for i := range 3 * fsm.SnapshotChunk {
		MustAcquire(t, n, AcquireCmd(fmt.Sprint("lock", i), fmt.Sprint(i, "k"), 0), locktable.Granted)
	}
	want := n.Hash()
	r, err := n.Backup(t.Context(), "v")
	if err != nil {
		t.Fatal(err)
	}
	data := make([]byte, 100)
	if _, err := io.ReadFull(r, data); err != nil {
		t.Fatal(err)
	}
	if _, err := n.Backup(t.Context(), "v"); !errors.Is(err, node.ErrOverloaded) {
		t.Errorf("a second one: %v", err)
	}
	for i := range 2 * fsm.SnapshotChunk {
		MustRelease(t, n, fmt.Sprint("lock", i), fmt.Sprint(i, "k"))
	}
	MustSnapshot(t, n)
	if l, err := n.Store.Snapshots().List(); err != nil || len(l) != 1 {
		t.Errorf("got %d snapshots beside the backup, %v", len(l), err)
	}
	rest, err := io.ReadAll(r)
	if err = errors.Join(err, r.Close(), r.Close()); err != nil {
		t.Fatal(err)
	}
	i := mustReadBackup(t, append(data, rest...))
	if i.Table().Hash() != want || i.Header().Holds != 3*fsm.SnapshotChunk {
		t.Errorf("the backup has a later state: %+v", i.Header())
	}
	mustReadBackup(t, mustBackUp(t, n)) // allowed now that the first is closed
}

func TestClosingABackupAgainDoesNotEndTheNext(t *testing.T) {
	n := Open(t, "")
	first, err := n.Backup(t.Context(), "v")
	if err != nil {
		t.Fatal(err)
	}
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	next, err := n.Backup(t.Context(), "v")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = next.Close() }()

	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := n.Backup(t.Context(), "v"); !errors.Is(err, node.ErrOverloaded) {
		t.Errorf("a backup beside the open one got error %v", err)
	}
}

// A follower can receive a snapshot, which replaces its table, while a backup is being read.
func TestBackupSurvivesSnapshotInstall(t *testing.T) {
	n := Open(t, "")
	populate(t, n)
	want := n.Hash()
	r, err := n.Backup(t.Context(), "v")
	if err != nil {
		t.Fatal(err)
	}
	n.FSM.ReplaceTable(locktable.New(locktable.DefaultSettings()))
	data, err := io.ReadAll(r)
	if err = errors.Join(err, r.Close()); err != nil {
		t.Fatal(err)
	}
	if mustReadBackup(t, data).Table().Hash() != want {
		t.Error("the backup is of another table")
	}
	if h := mustReadBackup(t, mustBackUp(t, n)).Header(); h.Holds != 0 {
		t.Errorf("the next one is of the old table: %+v", h)
	}
}

func TestBackupFailsAtShutdown(t *testing.T) {
	n := Open(t, "")
	populate(t, n)
	r, err := n.Backup(t.Context(), "v")
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	if data, err := io.ReadAll(r); !errors.Is(err, node.ErrStopping) {
		t.Errorf("got %v", err)
	} else if _, err := node.ReadBackup(bytes.NewReader(data)); !errors.Is(err, backup.ErrDamaged) {
		t.Errorf("half a backup: %v", err)
	}
	if err := r.Close(); err != nil {
		t.Error(err)
	}
}

// A backup from any node includes everything acknowledged. Without a quorum, it fails.
func TestBackupFromAnyNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		name, leader := c.Leader()
		for i, n := range []*Node{c.Nodes["n1"], c.Nodes["n2"], c.Nodes["n3"]} {
			MustAcquire(t, leader, AcquireCmd(fmt.Sprint("lock", i), fmt.Sprint(i, "k"), 0), locktable.Granted)
			if h := mustReadBackup(t, mustBackUp(t, n)).Header(); h.Holds != i+1 || h.Node != n.Store.Name() || h.ClusterID != leader.Store.ClusterID() {
				t.Errorf("through %s: %+v", n.Store.Name(), h)
			}
		}
		c.Isolate(c.Addrs[name], true)
		if _, err := leader.Backup(t.Context(), "v"); !errors.Is(err, node.ErrUnavailable) {
			t.Errorf("without a quorum: %v", err)
		}
		c.Isolate(c.Addrs[name], false)
		time.Sleep(5 * time.Second)
		mustBackUp(t, leader)
	})
}
