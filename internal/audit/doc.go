// Package audit writes the audit log: one line of JSON for each administrative operation.
//
// A line has been written and fsynced when Write returns, so it is as durable as the change that it
// records. Administrative operations are rare, and concurrent ones share an fsync. If the process
// dies between a change and its line, the line is missing. In that case the client has received no
// response, and the lock's history still shows a force-release.
//
// Lines for successful operations are never dropped. They cannot fill the data directory's disk by
// themselves, because a lease must be granted before it can be force-released, and the server
// grants nothing when its disk is nearly full. Denied attempts cost the caller nothing, so a
// [Throttle] limits their lines.
package audit
