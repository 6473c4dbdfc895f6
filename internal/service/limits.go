package service

import "time"

// The limits of the desk itself. Those of the lock table are replicated settings and stand with it.
const (
	defaultTTL = 30 * time.Second // or the maximum of the settings, if that is less
	// MinTTL is the shortest lifetime or wait; AtLeastMinTTL rounds shorter wishes up to it.
	MinTTL = time.Millisecond
	// MaxSeconds bounds what is read: no duration that a client sends is longer; the settings are stricter still. 100 years fit an int64 of nanoseconds.
	MaxSeconds = 3_200_000_000
	// How long a client may say nothing after it has connected, or started TLS.
	firstRequestTimeout = time.Minute
	// Copies of the settings that are younger than this are believed.
	settingsFresh = time.Second
	// What WatchReleases reads at a time.
	releaseBatch = 256
)
