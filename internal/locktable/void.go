package locktable

import "github.com/doubledutch-lock/doubledutch/internal/locktable/legacy"

// SkipsVoidEntries reports whether, at the given cluster version, the commands of a log entry must be
// skipped if it was built in one term and committed in another.
func SkipsVoidEntries(level uint32) bool { return level >= legacy.VersionVoidEntries }
