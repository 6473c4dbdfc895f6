package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/backup"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node/nodeerr"
)

// Origin says where a backup comes from.
type Origin struct {
	ClusterID, Node string
	// ServerVersion is the version of the binary that writes the backup.
	ServerVersion string
}

// backupHeader describes t, whose last entry is at index.
func backupHeader(t *locktable.Table, index uint64, o Origin) backup.Header {
	s := t.Stats()
	return backup.Header{
		ClusterID: o.ClusterID, Node: o.Node, Server: o.ServerVersion, Made: backup.MadeAt(time.Now()),
		Index: max(1, index), Time: int64(t.Now()), Epoch: locktable.EpochOf(s.LastToken), LastToken: s.LastToken,
		Locks: s.Locks, Holds: s.Holders, Waiters: s.Waiters, Sessions: s.Sessions,
	}
}

// Backup returns a backup of the current state in the format of package backup.
//
// The backup is produced as it is read, so a slow reader blocks nothing. The caller must close it,
// because until then the table keeps the old version of everything that changes. Only one backup
// can be open at a time; a second one fails with ErrOverloaded.
func (f *FSM) Backup(o Origin) (io.ReadCloser, error) {
	if f.backingUp.Swap(true) {
		return nil, fmt.Errorf("%w: another backup is in progress", nodeerr.ErrOverloaded)
	}
	b := &backupReader{}
	var header backup.Header
	f.View(func(t *locktable.Table) {
		b.snapshot, header = f.openSnapshot(), backupHeader(t, f.index, o)
		b.snapshot.resumeChecksums = f.pauseChecksums()
	})
	var err error
	if b.out, err = backup.NewWriter(&b.buf, header); err != nil {
		return nil, errors.Join(err, b.Close())
	}
	return b, nil
}

// backupReader is not safe for concurrent use.
type backupReader struct {
	snapshot         *snapshot
	out              *backup.Writer // writes to buf
	buf              bytes.Buffer
	complete, closed bool
}

func (b *backupReader) Read(p []byte) (int, error) {
	for b.buf.Len() == 0 {
		if b.complete || b.closed {
			return 0, io.EOF
		}
		if err := b.fill(); err != nil {
			return 0, err
		}
	}
	return b.buf.Read(p)
}

// fill writes the next chunk, or the trailer, to buf.
func (b *backupReader) fill() error {
	chunk, err := b.snapshot.next()
	switch {
	case errors.Is(err, io.EOF):
		b.complete = true
		return b.out.Close()
	case err != nil:
		return err
	}
	_, err = b.out.Write(chunk)
	return err
}

// Close releases the snapshot. Further calls do nothing.
func (b *backupReader) Close() error {
	if !b.closed {
		b.closed = true
		b.snapshot.Release()
		b.snapshot.fsm.backingUp.Store(false)
	}
	return nil
}
