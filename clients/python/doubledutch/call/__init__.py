"""The attempts, failover and deadlines of one call."""
