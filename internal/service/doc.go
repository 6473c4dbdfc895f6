// Package service serves clients, whatever protocol they speak. A door reads requests in its protocol, asks the desk, and writes the answers.
// The desk waits for a grant, notices a client that hangs up, takes back a grant that nobody heard of, keeps to the settings of the server,
// and says in a code and a sentence why something was refused. It knows no protocol: in particular, no HTTP.
//
// # Writing a door
//
// This page, the exported names of the package and one example are all that the author of a door has to read: internal/frontend/textapi for HTTP,
// toy_test.go for a protocol with a port of its own. A door is a package below internal/frontend.
//
// There are two ways to hold a lock. Choose by what the protocol's clients can do:
//
//   - They give the lock back by a secret, or never renew it (HTTP, Redis, Terraform): use a key. Service.Take and Service.Release are enough for an
//     exclusive lock under a key of the server's making. Service.Acquire and Service.Do take any command: other modes, a key that the client has
//     chosen, a set of locks. Write the answer to a grant by Service.Deliver: if it does not arrive, nobody knows of the grant, and it is taken back.
//   - Their locks end with their connection (MySQL): use a Session. It has Acquire, Release and ReleaseAll, and renews by itself. When it cannot,
//     it cuts the connection before somebody else can get the lock.
//
// A door with a port of its own is a function that serves one Conn, and a server.Port that names it. The port listens, with the server's TLS and
// limits, and closes the connection in the end. The door reads and writes the Conn, and passes it to the desk as the Client of every request:
//
//	func Serve(d *service.Desk, c *service.Conn) {
//		s := s.NewSession(c, user, "mysql from "+c.RemoteAddr().String())
//		defer s.ReleaseAll()
//		for each request that it reads from c {
//			start := time.Now()
//			token, err := s.Acquire(name, 10*time.Second)
//			if err != nil {
//				write the answer for apierr.From(err)
//			}
//			c.Answered("get_lock", start, err) // for the metrics
//		}
//	}
//
// Listings show the owner and the metadata of a hold. A door begins the metadata with the name of its protocol.
//
// # Who may do what
//
// If the server has an API key or tokens, the desk refuses every request of a Client that has shown none (CodeUnauthorized), and every command
// that its token does not allow (CodeForbidden), so that a door cannot forget to ask. The door passes what the client has sent to Service.Identify,
// and the Caller that this returns to Conn.SetCaller. Protocols that prove a password without sending it use Service.IdentifyBy. Without a key and
// without tokens, everybody may do everything.
//
// Only what a door reads for itself is its own business: Service.ReadLock is for one lock, Page for many, and Sees tells for a name whether the
// caller may hear of it.
//
// # Refusals
//
// Every error is either ErrGone, which says that there is nobody left to answer, or a *Refusal (AsRefusal turns any error into one). A
// Refusal's Code is for programs, and its Detail is a sentence for people, which carries no secret. A door maps the codes that its protocol
// tells apart to its own words or numbers, and all others to one general error with the Detail.
//
// The lock table answers with outcomes. Those that are no success can be told as they are, or turned into a Refusal by Refused.
//
// # What a caller may rely on
//
//   - Nothing is acquired for a request that is refused.
//   - A client that hangs up while it waits leaves the queue.
//   - A grant whose answer cannot have arrived is given back, unless the client chose the key and said that it comes back for it.
//   - Keys, session ids and API keys are in no refusal and in no log line.
package service
