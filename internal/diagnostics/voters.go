package diagnostics

// voterFindings reports a cluster of two nodes, which is less available than a single server. That
// is only a notice, because every cluster passes through it while it grows or replaces a node. If a
// node is down, NodeUnreachable says more.
func (c *Cluster) voterFindings() []Finding {
	if len(c.Members) != 2 {
		return nil
	}
	for _, member := range c.Members {
		if !member.Voter || !member.Reachable {
			return nil
		}
	}

	return []Finding{{
		Kind: TwoVoters, Lock: "cluster", Weight: 570, Summary: "stops if either of its two nodes fails or restarts",
		Text:   "The cluster has two nodes, and needs both for a quorum. It stops if either fails or restarts, and a failed node cannot be removed.",
		Advice: "Add a third node: start it with an empty data directory and --join.",
	}}
}
