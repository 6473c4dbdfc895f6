package locktable

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/legacy"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/optimistic"
)

// A Txn can depend on markers, and set them if it also changes a lock, which ties markers to the
// permission to change one. They last for their TTL. Like spent keys, they make retries harmless,
// so the table keeps up to Settings.MaxSpent of them, and drops the oldest rather than reject a
// release.

// Limits of a marker.
const (
	MaxMarkerValue = optimistic.MaxMarkerValue
	MaxMarkerTTL   = optimistic.MaxMarkerTTL
)

// MarkerID identifies a marker.
type MarkerID = optimistic.MarkerID

// Marker returns the marker with an ID, or the zero value if there is none at now.
func (t *Table) Marker(id MarkerID, now Time) optimistic.Marker { return t.markers.Get(id, now) }

func checkMarkers(txn *command.Txn) error {
	for _, marker := range txn.GetMarkers() {
		if len(marker.GetId()) != len(MarkerID{}) || len(marker.GetValue()) > MaxMarkerValue ||
			marker.GetTtl() < 0 || marker.GetTtl() > int64(MaxMarkerTTL) {
			return fmt.Errorf("a marker needs an ID of %d bytes, a value of at most %d bytes, and a TTL of at most %v",
				len(MarkerID{}), MaxMarkerValue, MaxMarkerTTL)
		}
	}
	if txn.SetsMarker() && !slices.ContainsFunc(txn.GetLocks(), (*command.TxnLock).Changes) {
		return errors.New("the transaction sets a marker, but changes no lock")
	}
	return nil
}

// markersChanged reports whether a marker of txn is not as txn expects it.
func (t *Table) markersChanged(txn *command.Txn) bool {
	return slices.ContainsFunc(txn.GetMarkers(), func(marker *command.TxnMarker) bool {
		return t.Marker(MarkerID(marker.GetId()), t.Now()).Deadline != Time(marker.GetDeadline())
	})
}

func (t *Table) setMarkers(txn *command.Txn) {
	for _, marker := range txn.GetMarkers() {
		if ttl := time.Duration(marker.GetTtl()); ttl > 0 {
			t.markers.Set(optimistic.Marker{
				ID:       MarkerID(marker.GetId()),
				Value:    string(marker.GetValue()),
				Deadline: t.Now().Add(ttl),
			})
			t.pruneMarkers()
		}
	}
}

func (t *Table) pruneMarkers() { t.markers.Prune(t.Now(), int(t.settings.GetMaxSpent())) }

func (s *Snapshot) collectMarkers(limit int) {
	for ; len(s.collected) < limit && len(s.markers) > 0; s.markers = s.markers[1:] {
		marker := &s.markers[0]
		s.collectLater(func() *command.Record {
			return &command.Record{Kind: &command.Record_Marker{Marker: &command.MarkerRecord{
				Id:       marker.ID[:],
				Value:    []byte(marker.Value),
				Deadline: int64(marker.Deadline),
			}}}
		})
		s.trailer.Markers++
	}
}

func (r *restorer) restoreMarker(record *command.MarkerRecord) error {
	if r.table.level < legacy.VersionMarkers ||
		len(record.GetId()) != len(MarkerID{}) || len(record.GetValue()) > MaxMarkerValue ||
		record.GetDeadline() <= 0 {
		return badSnapshot("a marker is malformed, or newer than the snapshot's version")
	}

	r.table.markers.Set(optimistic.Marker{
		ID:       MarkerID(record.GetId()),
		Value:    string(record.GetValue()),
		Deadline: Time(record.GetDeadline()),
	})
	r.count.Markers++
	return nil
}
