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

// backupHeader describes table, whose last entry is at index.
func backupHeader(table *locktable.Table, index uint64, origin Origin) backup.Header {
	stats := table.Stats()
	return backup.Header{
		ClusterID: origin.ClusterID,
		Node:      origin.Node,
		Server:    origin.ServerVersion,
		Made:      backup.MadeAt(time.Now()),
		Index:     max(1, index),
		Time:      int64(table.Now()),
		Epoch:     locktable.EpochOf(stats.LastToken),
		LastToken: stats.LastToken,
		Locks:     stats.Locks,
		Holds:     stats.Holders,
		Waiters:   stats.Waiters,
		Sessions:  stats.Sessions,
	}
}

// Backup returns a backup of the current state in the format of package backup.
//
// The backup is produced as it is read, so a slow reader blocks nothing. The caller must close it,
// because until then the table keeps the old version of everything that changes. Only one backup
// can be open at a time; a second one fails with ErrOverloaded.
func (f *FSM) Backup(origin Origin) (io.ReadCloser, error) {
	if f.backingUp.Swap(true) {
		return nil, fmt.Errorf("%w: another backup is in progress", nodeerr.ErrOverloaded)
	}

	reader := &backupReader{}
	var header backup.Header
	f.View(func(table *locktable.Table) {
		reader.snapshot, header = f.openSnapshot(), backupHeader(table, f.index, origin)
		reader.snapshot.resumeChecksums = f.pauseChecksums()
	})

	var err error
	if reader.out, err = backup.NewWriter(&reader.buf, header); err != nil {
		return nil, errors.Join(err, reader.Close())
	}
	return reader, nil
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
