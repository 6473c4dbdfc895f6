// Package redis serves the Redis protocol (RESP2 and RESP3), so that an application can keep its
// Redis lock library and change only the address. Each lock appears as a key, and the key's value
// is stored in the metadata of the lease.
//
// A connection (client.go) executes its commands in order, on one of two paths:
//
//   - The fast path handles the three operations that make up nearly all lock traffic: set a key if
//     it is absent, and delete or renew it if it has a given value. They arrive as plain commands
//     (fastpath.go) or as recognised scripts (package recognize). Each becomes one lock table
//     command and needs no read, so pipelined commands share log entries (window.go).
//   - The general path handles everything else (commands.go). A command, a Lua script (script.go)
//     or a MULTI block (multi.go) runs as an optimistic transaction. It reads keys and buffers its
//     writes (tx.go, tx_write.go), and commits only if the keys that it read are unchanged
//     (tx_commit.go). Otherwise it runs again, with precedence (tx_retry.go). A script that renews
//     or deletes each of its keys independently needs no read (script_perkey.go).
//
// Both paths return the same replies.
//
// A client can learn that it holds a lock by reading the key, so a lease with a client's value is
// never revoked, even if its reply is lost. It ends as in Redis: by its TTL or by a command.
//
// Redisson's locks are hashes (hash.go), and its unlocks set markers (markers.go). Clients that
// wait for a message are notified when a lease ends (pubsub.go, signals.go). Clients that poll are
// given a fair share of a lock that has a queue (pollers.go, tx_poll.go).
//
// As in Redis, every client that may read a key can read its value, so a value proves nothing to
// the server: the client's access token determines whose lease it is. A lock that is held through
// another protocol appears as a key with a TTL, and cannot be changed here.
package redis
