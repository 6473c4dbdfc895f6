package locktable

import (
	"slices"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/legacy"
)

// storesRanges reports whether a snapshot stores the numbers of a claim as ranges, which keeps the
// image of a lock small.
func (t *Table) storesRanges(take uint32) bool {
	return t.level >= legacy.VersionPermitRanges && take > 2
}

// keepPermitEncoding must be called before the result of storesRanges changes. The open snapshots
// then keep the encoding of the level in their headers.
func (t *Table) keepPermitEncoding() {
	t.grants.Locks("", func(_ string, lock *grant.Lock) bool {
		t.beforeChange(lock)
		return true
	})
}

// putPermits writes the permits of a claim to its snapshot record.
func (t *Table) putPermits(record *command.Claim, permits Permits) {
	if !t.storesRanges(permits.Take) {
		record.Take, record.Permits = permits.Record()
		return
	}
	record.Take = permits.Take
	for first, last := range permits.Numbers.Ranges() {
		record.PermitRanges = append(record.PermitRanges, first, last)
	}
}

// claimPermits is the inverse of putPermits, for a claim on the lock.
func (t *Table) claimPermits(lock *grant.Lock, record *command.Claim) (Permits, error) {
	permits, err := grant.RestorePermits(lock.Size(), record.GetTake(), record.GetPermits())
	if err != nil {
		return permits, badSnapshot("%w", err)
	}

	var parts []Numbers
	for ranges := record.GetPermitRanges(); len(ranges) >= 2 && ranges[0] <= ranges[1]; ranges = ranges[2:] {
		parts = append(parts, grant.Range(ranges[0], ranges[1]))
	}
	if t.storesRanges(permits.Take) {
		permits.Numbers = grant.Concat(parts...)
	}

	var canonical command.Claim
	t.putPermits(&canonical, permits)
	if permits.Numbers.Len() > MaxNumbered ||
		!slices.Equal(canonical.GetPermits(), record.GetPermits()) ||
		!slices.Equal(canonical.GetPermitRanges(), record.GetPermitRanges()) {
		return permits, badSnapshot("the permits of a claim are not canonically encoded")
	}
	return permits, nil
}
