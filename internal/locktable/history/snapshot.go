package history

import (
	"errors"
	"math"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// chunkLen is the number of past leases per snapshot record. It is part of the format and must not
// change.
const chunkLen = 1024

// Snapshot is a point-in-time view of a Log. Calls of Next must be serialised with changes to the
// log.
type Snapshot struct {
	list  []*logEntry
	drops uint64 // Log.drops at the start
}

// Snapshot returns a view of the current leases. If the log changes while the view is in use, it
// must be counted in SetReaders.
func (h *Log) Snapshot() Snapshot { return Snapshot{h.list, h.drops} }

// SetReaders sets the number of open snapshots.
func (h *Log) SetReaders(n int) { h.readers = n }

// Chunk is the content of one snapshot record.
type Chunk []*logEntry

// Next returns the next chunk, which is empty if no leases are left. A past lease is immutable, so
// only its dropped mark has to be read now.
func (s *Snapshot) Next() Chunk {
	var chunk Chunk
	for len(s.list) > 0 && len(chunk) < chunkLen {
		if entry := s.list[0]; entry.dropped == 0 || entry.dropped > s.drops {
			chunk = append(chunk, entry)
		}
		s.list = s.list[1:]
	}
	return chunk
}

// Record converts c for a snapshot. The log may change concurrently.
func (c Chunk) Record() *command.HistoryRecord {
	record := &command.HistoryRecord{Holds: make([]*command.PastHold, 0, len(c))}
	for _, entry := range c {
		record.Holds = append(record.Holds, entry.record())
	}
	return record
}

func (p *logEntry) record() *command.PastHold {
	record := &command.PastHold{
		Name:   p.Name,
		Token:  p.Token,
		Mode:   command.Mode(p.Mode),
		Slots:  p.Size,
		Owner:  p.Owner,
		Since:  int64(p.Since),
		Ended:  int64(p.Ended),
		Waited: int64(p.Waited),
		How:    uint32(p.How),
		Per:    int64(p.Permits.Per),
	}
	record.Take, record.Permits = p.Permits.Record()
	if p.Cause != nil {
		record.By = p.Cause.By
		record.Reason = p.Cause.Reason
	}
	return record
}

// RestoreCut sets the time that Cut returns.
func (h *Log) RestoreCut(cut grant.Time) { h.cut = cut }

// Restore adds the leases of a snapshot record. accessTokenOf returns the access token of an owner.
func (h *Log) Restore(record *command.HistoryRecord, accessTokenOf func(owner string) string) error {
	if n := len(record.GetHolds()); n == 0 || n > chunkLen || h.n%chunkLen != 0 {
		return errors.New("a history record has the wrong size")
	}

	var cause *grant.Cause // shared by leases that were broken together
	for _, hold := range record.GetHolds() {
		if hold.GetMode() != command.Mode_EXCLUSIVE && hold.GetMode() != command.Mode_SHARED {
			return errors.New("a past lease has an unknown mode")
		}
		permits, err := grant.RestorePermits(hold.GetSlots(), hold.GetTake(), hold.GetPermits())
		if err != nil {
			return err
		}
		permits.Per = time.Duration(hold.GetPer())

		lease := Lease{
			Name:    hold.GetName(),
			Owner:   hold.GetOwner(),
			Token:   hold.GetToken(),
			Since:   grant.Time(hold.GetSince()),
			Ended:   grant.Time(hold.GetEnded()),
			Waited:  time.Duration(hold.GetWaited()),
			Permits: permits,
			Size:    hold.GetSlots(),
			Mode:    grant.Mode(hold.GetMode()),
			How:     uint8(hold.GetHow()),
		}
		if hold.GetBy() != "" || hold.GetReason() != "" {
			if cause == nil || cause.By != hold.GetBy() || cause.Reason != hold.GetReason() {
				cause = &grant.Cause{By: hold.GetBy(), Reason: hold.GetReason()}
			}
			lease.Cause = cause
		}
		h.Add(lease, accessTokenOf(lease.Owner), math.MaxInt)
	}
	return nil
}
