package supervise

// preflightExec is not available on this system, so errors appear when the command is started.
func preflightExec(string, []string) error { return nil }
