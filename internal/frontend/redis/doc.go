// Package redis lets programs that lock with Redis keep their library and change the address only. It speaks the protocol of Redis (RESP2 and
// RESP3) and shows each lock as a key: a client takes it with SET key value NX PX, and gives it back with a script that compares the value.
//
// A command (commands.go) reads and changes keys through a tx (keys.go, change.go), which refuses what the server would refuse. Then the changes
// are made (commit.go), on the condition that the keys still have the holders that were read. If they do not, the command runs again. Scripts
// (script.go) and transactions (transaction.go) are several commands in one tx. Redisson's locks are hashes (hash.go). Clients that wait for a
// message get one when a hold ends (pubsub.go, wake.go).
//
// Nearly all requests are SET key value NX PX, or a script that deletes or prolongs a key if it has a certain value. quick.go answers these
// with less work, and the same result.
//
// Everybody who may look at a key can read its value, as in Redis, so a value proves nothing to the server. The token of the client shows
// who holds a key. The keys of locks that clients of other protocols hold are there and have an expiry, and nobody can change them here.
package redis
