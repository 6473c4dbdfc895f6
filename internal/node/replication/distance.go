package replication

import "time"

// quorumDistance returns the time that a leader's entry spends on the wire, or 0 if that is short. It is
// the distance to the farthest voter in the quorum that has last confirmed the leader (pollTerms), which
// happens ten times a second. A remote voter that no commit waits for therefore does not count.
func (r *Replicator) quorumDistance() time.Duration { return time.Duration(r.distance.Load()) }
