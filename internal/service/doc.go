// Package service is the protocol-independent layer between the frontends and the node. A frontend
// parses requests in its protocol, calls the [Service], and writes the responses. The service
// authorizes and audits requests, validates them against the server limits, waits for grants,
// and cleans up after clients that disconnect.
//
// # Writing a frontend
//
// A frontend is a package under internal/frontend. Start from one of the two examples:
// internal/frontend/textapi for HTTP, and example_test.go for a protocol with its own port.
//
// There are three ways to hold a lock. Choose by what the protocol's clients do:
//
//   - If they release a lock with a secret, or never renew it (HTTP, Terraform), use a lock
//     key. [Service.AcquireExclusive] and [Service.Release] are enough for an exclusive lock with a
//     server-generated key. [Service.Acquire] and [Service.Do] accept any command, for other modes,
//     client-supplied keys and multi-lock requests.
//   - If they recognise their lease by something that they can read back (Redis), use
//     [Service.DoAll] and [Service.DoTxn], which never revoke a grant. Such a client can find out
//     that it holds the lock without having received a response.
//   - If their locks end with their connection (MySQL), use a [Session]. It renews its locks in the
//     background. If renewal fails, it closes the connection shortly before they expire.
//
// A frontend with its own port is a function that serves one [Conn], registered as a server.Port.
// The port listens, applies the server's TLS settings and connection limits, and closes the
// connection. The frontend passes the Conn to the service as the [Client] of every request:
//
//	func Serve(svc *service.Service, c *service.Conn) {
//		s := svc.NewSession(c, user, "mysql from "+c.RemoteAddr().String())
//		defer s.Close()
//		for each request read from c {
//			if svc.ShouldReconnect(c) {
//				return
//			}
//			start := time.Now()
//			token, err := s.Acquire(name, 10*time.Second)
//			write the response for token, or for apierr.From(err)
//			c.Observe("get_lock", start, err)
//		}
//	}
//
// Listings show the owner and the metadata of each lease. By convention, the metadata starts with
// the name of the protocol.
//
// # Authentication and permissions
//
// The frontend passes the client's secret to Identify, or to IdentifyBy for a challenge-response
// protocol, and the result to [Conn.SetCaller]. The service then checks every request itself, so a
// frontend cannot forget to: it rejects unauthenticated clients with CodeUnauthorized, and commands
// without the necessary permission with CodeForbidden.
//
// The exception is [Service.Read], which exposes the whole lock table. Use [Service.ReadLock] to
// read one lock, [Service.ReadPage] with [Page] to list locks, and CanRead to filter names.
//
// # Errors
//
// Every error is either apierr.ErrGone, which means that the client has disconnected, or an
// *apierr.Error. A frontend maps the codes that its protocol distinguishes, and reports the others
// as a generic error with the Detail. A rejection by the lock table is an outcome, not an error;
// apierr.FromOutcome converts it.
//
// # Guarantees
//
//   - A rejected request acquires nothing.
//   - A client that disconnects while it waits leaves the queue.
//   - A grant that Acquire returns is final. Before that, the service revokes it if the client has
//     gone and only the server knows the lock key.
//   - Lock keys, session IDs and API keys never appear in errors or logs.
package service
