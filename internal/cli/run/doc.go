// Package run implements "doubledutch run", which runs a command while holding a lock, a task
// claim, or both. This package acquires and releases the leases. Package supervise starts the
// command and ensures that it does not outlive them.
package run
