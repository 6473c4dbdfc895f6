package storage

import (
	"log/slog"
	"time"
)

// Limits and defaults. Sizes are in bytes.
const (
	defaultHangTimeout = 10 * time.Second
	defaultMinFree     = 32 << 20
	defaultSegmentSize = 16 << 20
	minSegmentSize     = 64 << 10 // smaller segments would rotate on almost every batch
	maxSegmentSize     = 1 << 30
	smallestDefault    = 1 << 20 // lower bound when the default is scaled down

	maxSegmentFile = 2 << 30  // including a last batch of any size; offsets are 32 bits
	maxEntrySize   = 64 << 20 // part of the segment format
	maxKeptBuffer  = 1 << 20  // a larger batch is encoded in a buffer that is not reused

	reserveSegments   = 2  // one for the next rotation, and a spare
	segmentsPerDisk   = 16 // the default segment is at most 1/16 of the file system
	minFreePerDisk    = 4  // MinFree is at most 1/4 of the file system
	allocateStep      = 1 << 20
	retainedSnapshots = 2
	maxName           = 64 // characters in a node name

	slowStartAfter   = 2 * time.Second  // a slower Open logs its progress
	startReportEvery = 10 * time.Second // and repeats that at this interval

	spaceInterval    = 250 * time.Millisecond
	spaceEveryWrites = 64 // also check the free space after this many writes
)

// Options configures a Store. Every field except Dir has a default.
type Options struct {
	// Dir is the data directory. Open creates it if necessary. OpenVolatile ignores it.
	Dir string

	// Name is the node name; see CheckName. It is stored when the directory is created, and Open
	// rejects a different name afterwards. The default is the stored name or, for a new directory,
	// a name derived from the host name.
	Name string

	// Logger receives messages for operators. The default discards them.
	Logger *slog.Logger

	// Fatal is called once, with a *FailedError or a *CorruptError, before the failing call
	// returns. It should end the process. If it returns, the Store rejects all later writes. The
	// default panics.
	Fatal func(error)

	// HangTimeout is how long a write or sync may take before the disk is considered hung. The
	// default is 10 s.
	HangTimeout time.Duration

	// MinFree is the free space in bytes below which Full returns true. The default is 32 MiB. It
	// is capped at a quarter of the file system.
	MinFree int64

	// SegmentSize is the size of a log segment in bytes, from 64 KiB to 1 GiB. The default is 16
	// MiB or a sixteenth of the file system, whichever is smaller, but at least 1 MiB.
	SegmentSize int

	fs fileSystem // set only by tests
}

func (o Options) withDefaults() Options {
	if o.fs == nil {
		o.fs = osFileSystem{}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Fatal == nil {
		o.Fatal = func(err error) { panic(err) }
	}
	if o.HangTimeout <= 0 {
		o.HangTimeout = defaultHangTimeout
	}
	if o.MinFree <= 0 {
		o.MinFree = defaultMinFree
	}
	return o
}

// scaled adapts MinFree and SegmentSize to a file system of total bytes.
func (o Options) scaled(total int64) Options {
	o.MinFree = min(o.MinFree, total/minFreePerDisk)
	if o.SegmentSize == 0 {
		o.SegmentSize = int(max(smallestDefault, min(defaultSegmentSize, total/segmentsPerDisk)))
	}
	o.SegmentSize = max(minSegmentSize, min(maxSegmentSize, o.SegmentSize))
	return o
}
