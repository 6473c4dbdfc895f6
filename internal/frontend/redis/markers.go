package redis

import (
	"crypto/sha256"
	"slices"
	"strconv"
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// Redisson's unlock script stores its result in a marker key, which is named after the request. A
// retry finds the marker and returns that result. Without the marker, the retry of a nested unlock
// would also end the outer hold.
//
//   - A marker is set by the same Txn that changes the lock, so every node has both or neither.
//   - Redisson deletes the marker after each unlock. That DEL only hides the marker on its own node,
//     and so costs neither a read nor a log entry. On other nodes the marker lasts for its TTL, where
//     it can only stop a late copy of the same request.
const markerPrefix = "redisson_unlock_latch:"

var (
	errMarkerAlone   = errorReply("UNSUPPORTED Redisson's unlock marker can be set only by a script or MULTI block that also changes a lock")
	errMarkerDeleted = errorReply("UNSUPPORTED a script cannot delete Redisson's unlock marker; delete it with a separate command")
	errMarkerTooLong = errorReply("ERR the value of Redisson's unlock marker exceeds the limit of " +
		strconv.Itoa(locktable.MaxMarkerValue) + " bytes")
)

func isMarker(name string) bool { return strings.HasPrefix(name, markerPrefix) }

// markerID returns the ID of a marker in the lock table and in Frontend.markers. Each identity has
// its own markers, so that no client can make the unlock of another do nothing.
func (c *client) markerID(name string) []byte {
	sum := sha256.Sum256([]byte(c.identity() + "\x00" + name))
	return sum[:len(locktable.MarkerID{})]
}

// readMarker returns the replicated marker, unless this node hides it. See auxKey for the states of
// the node's record.
func (c *client) readMarker(table *locktable.Table, name string, now locktable.Time) *key {
	marker := &key{markerID: c.markerID(name)}
	replicated := table.Marker(locktable.MarkerID(marker.markerID), now)
	local := c.frontend.markers.read(string(marker.markerID))
	marker.version.Deadline = replicated.Deadline

	hidden := !local.exists && local.version == replicated.Deadline
	if replicated.Deadline != 0 && !hidden {
		marker.before = value{exists: true, text: replicated.Value, ttl: replicated.Deadline.Sub(now)}
	}
	marker.now = marker.before
	return marker
}

// hideMarker implements a DEL of one marker, and returns 1 if this node has set it.
func (c *client) hideMarker(name string) int64 {
	id := string(c.markerID(name))
	markers := &c.frontend.markers
	local := markers.read(id)
	if !local.exists {
		return 0
	}
	markers.write(id, value{ttl: local.ttl}, local.version)
	return 1
}

// markers returns the conditions on the markers that the transaction has used, and their new values.
func (t *tx) markers() (markers []*command.TxnMarker) {
	for _, key := range t.keys {
		if key.markerID == nil {
			continue
		}

		marker := &command.TxnMarker{Id: key.markerID, Deadline: int64(key.version.Deadline)}
		if key.written && key.now.exists {
			marker.Ttl = int64(auxKeyTTL(key.now))
			marker.Value = []byte(key.now.text)
		}
		markers = append(markers, marker)
	}

	slices.SortFunc(markers, func(a, b *command.TxnMarker) int { return slices.Compare(a.GetId(), b.GetId()) })
	return markers
}

// markersCommitted updates the versions of the markers that were set at the cluster time now.
func (t *tx) markersCommitted(now locktable.Time) {
	for _, key := range t.keys {
		if key.markerID != nil && key.written && key.now.exists {
			key.version.Deadline = now.Add(auxKeyTTL(key.now))
		}
	}
}
