package locktable

import (
	"slices"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// storesRanges reports whether a snapshot stores the numbers of a claim as ranges, which keeps the
// image of a lock small.
func (t *Table) storesRanges(take uint32) bool {
	return t.level >= command.VersionPermitRanges && take > 2
}

// keepPermitEncoding must be called before the result of storesRanges changes. The open snapshots
// then keep the encoding of the level in their headers.
func (t *Table) keepPermitEncoding() {
	t.grants.Locks("", func(_ string, l *grant.Lock) bool {
		t.beforeChange(l)
		return true
	})
}

// putPermits writes the permits of a claim to its snapshot record.
func (t *Table) putPermits(r *command.Claim, p Permits) {
	if !t.storesRanges(p.Take) {
		r.Take, r.Permits = p.Record()
		return
	}
	r.Take = p.Take
	for first, last := range p.Numbers.Ranges() {
		r.PermitRanges = append(r.PermitRanges, first, last)
	}
}

// claimPermits is the inverse of putPermits, for a claim on l.
func (t *Table) claimPermits(l *grant.Lock, x *command.Claim) (Permits, error) {
	p, err := grant.RestorePermits(l.Slots(), x.GetTake(), x.GetPermits())
	if err != nil {
		return p, badSnapshot("%w", err)
	}
	var parts []Numbers
	for ranges := x.GetPermitRanges(); len(ranges) >= 2 && ranges[0] <= ranges[1]; ranges = ranges[2:] {
		parts = append(parts, grant.Range(ranges[0], ranges[1]))
	}
	if t.storesRanges(p.Take) {
		p.Numbers = grant.Concat(parts...)
	}
	var again command.Claim
	t.putPermits(&again, p)
	if p.Numbers.Len() > MaxNumbered || !slices.Equal(again.GetPermits(), x.GetPermits()) || !slices.Equal(again.GetPermitRanges(), x.GetPermitRanges()) {
		return p, badSnapshot("the permits of a claim are not canonically encoded")
	}
	return p, nil
}
