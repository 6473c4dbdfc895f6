// Package client is the Go client for DoubleDutch, a distributed lock service. It depends only on
// the standard library.
//
//	c, err := client.New([]string{"http://10.0.0.1:7333", "http://10.0.0.2:7333"})
//	...
//	defer c.Close()
//	lease, err := c.Lock(ctx, "database", client.TTL(30*time.Second))
//	...
//	defer lease.Unlock(ctx)
//	work(lease.Context(), lease.Token())
//
// Besides [Client.Lock], there are [Client.TryLock], [Client.LockAll] for several locks at once,
// [Client.LockAny] for a pool, [Client.Do], which unlocks automatically, [Client.Open] for
// sessions, [Client.Once] for run-once tasks, [Client.Schedule] for recurring jobs,
// [Client.Lead] and [Client.Campaign] for leader election, [Client.Watch] for events, and
// [Client.Get] and [Client.List] to inspect locks. [Client.Call] sends any other request of the HTTP
// API.
//
// # Guarantees
//
// A lease is renewed in the background after each third of its TTL, through any endpoint that
// responds. As long as [Lease.Err] is nil and [Lease.Context] is not done, no other client is
// granted the lock, unless an operator force-releases it with --now. The context is cancelled before
// the server can expire the lease:
//
//	deadline = send time of the last acknowledged request + remaining TTL − 1% − margin
//
// The deadline uses the monotonic clock, so changes to the wall clock do not affect it. If a server
// reports that the lease is gone, for example because an operator broke the lock, the context is
// cancelled immediately. A lost lease never becomes valid again. Unlock it when its work has ended,
// because a force-released lease keeps its lock until then, or until it expires.
//
// Each acquire has a lock key, a random secret that the client generates. If a response is lost,
// the client retries with the same key, on another endpoint if necessary. Retries are idempotent:
// they return the same grant with the same fencing token, or keep the same queue position.
//
// If an endpoint does not respond in time, the client fails over to another one and avoids the
// first for a while. Network errors are hidden as long as some endpoint responds within the retry
// timeout ([WithRetryTimeout]) or the time given with [Wait]. At first contact, a wrong scheme, an
// untrusted certificate or another service at the address fails immediately. Later, the client
// retries these too: a proxy's own page is neither a success nor a rejection, whatever its status.
// A new call whose credential or client certificate is rejected fails immediately, unless the
// credential has changed meanwhile.
//
// A waiter keeps its queue position across lost connections, server restarts and leader elections,
// as long as it reaches some server every few seconds. Like a holder, it outlasts an outage or a
// rejected credential for one TTL.
//
// Errors state what is certain: [ErrHeld] and [ErrUnavailable] mean that nothing was acquired, and
// [ErrUnknown] that something may have been. In that case the client tries to release it in the
// background for five seconds. If that fails too, the lock stays held until its TTL expires.
//
// Once all leases are unlocked, all sessions ended and the client closed, no goroutine remains.
//
// # Overload
//
// The client protects its leases, and the cluster, from a surge of its own acquires. It renews them
// together, on connections of their own, which an overloaded server serves first. That needs a direct
// connection, so it does not apply with [WithHTTPClient] or an HTTP proxy.
//
// The client also limits its new acquires in flight. While the cluster is healthy, that can delay a
// sudden burst by up to 0.3 seconds. While the cluster reports that it is short of CPU, acquires wait
// for as long as their time limit allows, and then fail with [ErrUnavailable], without having been
// sent. An acquire that is held back is not in the lock's queue yet, so later acquires can overtake
// it. The client never holds back renewals, releases, queued waiters, candidates, task claims or
// acquires with a [HeadStart].
//
// # Limitations
//
// Cancelling a context does not stop your code. The protected work must watch the lease's context
// and stop within the margin ([WithMargin]). A process that is paused between checking the lease
// and writing (by garbage collection, a debugger or a virtual machine migration) writes too late,
// and no client can prevent that. Where this matters, send the fencing token, [Lease.Token], with
// each write, and have the resource reject tokens lower than the highest that it has seen.
//
// The clock rates of client and server may differ by up to 1%. On Linux and macOS, time spent in
// system suspend counts against the lease: [Lease.Err], [Lease.Remaining] and [Lease.Deadline] are
// correct immediately after the resume, and the context of an expired lease is cancelled within a
// second. On other systems the client does not detect a suspend.
//
// The TTL is how long other clients wait if this process dies. A lease with a TTL much below three
// seconds does not survive a leader failover; the application then loses it, safely.
//
// A DNS outage can cost a lease, because a renewal may need a new connection. The client does not
// remember IP addresses, since their next owner would receive its credential.
//
// # Contexts
//
// The context passed to Lock bounds the acquire, not the lease: [Lease.Context] inherits its values
// but not its cancellation. The context passed to Unlock bounds how long Unlock waits for the
// confirmation; the release is sent even if that context is already done. A context from
// [os/signal.NotifyContext] therefore suits both. An operation whose context is done takes up to a
// second to release what it has left on the server, so that nothing outlives the process.
package client
