package backup

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"time"
)

// Version is the format version that this package writes, and the newest that it reads.
const Version = 1

// Limits and constants of the format.
const (
	maxHeader  = 4 << 10 // bytes in the header line
	maxChunk   = 1 << 20 // bytes in a chunk
	maxText    = 256     // bytes in a header string
	maxIndex   = 1 << 62 // leaves room for the Raft log to continue
	firstLine  = "doubledutch-backup "
	sumLen     = 32
	idLen      = 32 // hexadecimal digits in a cluster ID
	madeLayout = time.RFC3339
	minYear    = 2000 // range of valid years in Header.Made
	endYear    = 10000
)

// Every error about a file's contents wraps one of these.
var (
	// ErrDamaged means that the file is not a backup, is truncated, or is corrupt.
	ErrDamaged = errors.New("corrupt backup")
	// ErrNewer means that the file has a newer format version.
	ErrNewer = errors.New("the backup was written by a newer version")
)

// Header describes a backup. Time is the lock table's own clock; Made is the wall-clock time.
type Header struct {
	ClusterID string `json:"cluster_id"` // the cluster that was backed up
	Node      string `json:"node"`       // the node that wrote the backup
	Index     uint64 `json:"index"`      // the last Raft log entry included
	Term      uint64 `json:"term"`       // the term of that entry, or 0 if unknown
	Time      int64  `json:"time"`       // cluster time in nanoseconds
	Epoch     uint64 `json:"epoch"`      // the current fencing token epoch
	LastToken uint64 `json:"last_token"`
	Locks     int    `json:"locks"`    // locks that are held, waited for or delayed
	Holds     int    `json:"holds"`    // leases on these locks
	Waiters   int    `json:"waiters"`  // queue positions
	Sessions  int    `json:"sessions"` // shared sessions
	Made      string `json:"made"`     // RFC 3339, UTC, whole seconds
	Server    string `json:"server"`   // version of the server that wrote the backup
}

// encode returns the first two lines of a file.
func (h *Header) encode() ([]byte, error) {
	if err := h.check(); err != nil {
		return nil, err
	}

	line, err := json.Marshal(h)
	if err != nil {
		return nil, err
	}
	if len(line) > maxHeader {
		return nil, errors.New("the header is too long")
	}
	return fmt.Appendf(nil, "%s%d\n%s\n", firstLine, Version, line), nil
}

// parseHeader parses the header line. It accepts only the canonical encoding, and so rejects
// unknown fields.
func parseHeader(line []byte) (Header, error) {
	var header Header
	if err := json.Unmarshal(line, &header); err != nil {
		return header, corruptf("cannot parse the header: %v", err)
	}

	if err := header.check(); err != nil {
		return header, corruptf("invalid header: %v", err)
	}
	if canonical, err := json.Marshal(&header); err != nil || !bytes.Equal(canonical, line) {
		return header, corruptf("the header has unknown fields or is not canonically encoded")
	}
	return header, nil
}

func (h *Header) check() error {
	made, err := time.Parse(madeLayout, h.Made)
	switch {
	case !isID(h.ClusterID):
		return errors.New("the cluster ID is malformed")
	case len(h.Node) > maxText || len(h.Server) > maxText:
		return errors.New("the node name or server version is too long")
	case h.Index == 0 || h.Index >= maxIndex || h.Term >= maxIndex:
		return fmt.Errorf("log index %d or term %d is out of range", h.Index, h.Term)
	case h.Time < 0:
		return errors.New("the cluster time is negative")
	case h.Locks < 0 || h.Holds < 0 || h.Waiters < 0 || h.Sessions < 0:
		return errors.New("a count is negative")
	case err != nil || made.Year() < minYear || made.Year() >= endYear || made.UTC().Format(madeLayout) != h.Made:
		return errors.New("the creation time is malformed")
	}
	return nil
}

// MadeAt formats a time for Header.Made.
func MadeAt(t time.Time) string { return t.UTC().Format(madeLayout) }

func isID(s string) bool {
	if len(s) != idLen {
		return false
	}
	for _, c := range []byte(s) {
		if (c < '0' || c > '9') && (c < 'a' || c > 'f') {
			return false
		}
	}
	return true
}

func corruptf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrDamaged, fmt.Sprintf(format, args...))
}
