// Package loadgen is the load generator behind "doubledutch bench". It uses a server or cluster as
// clients do, over HTTP/1.1 keep-alive connections, and reports throughput, latency and resource
// usage.
//
// The generator often shares a machine with the server, so it is built to be cheap. It has one
// goroutine per connection, writes requests directly into a buffer, and parses no more of a
// response than necessary. The net/http client would use more CPU than the server does. Even
// http.ReadResponse costs the generator a fifth more, which lowers the rate that it reports.
package loadgen
