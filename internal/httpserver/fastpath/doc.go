// Package fastpath answers the plain requests of HTTP/1.1 itself and leaves every other connection to net/http.
//
// net/http does far more than the usual client of a lock server needs, which is most of the cost of a request (docs/adr/0015). So a
// [Listener] stands between the socket and a [net/http.Server]. It reads from each connection, and answers requests as long as they are
// plain. At the first byte that is not, Accept returns the connection, with all bytes that were read but not answered, and net/http serves
// it from then on. So net/http decides about everything that is malformed, large, slow, chunked, upgraded or streamed; this package never
// refuses a request.
//
// A plain request
//
//   - is a GET, POST, PUT or DELETE by HTTP/1.1, whose target is a path of unescaped characters, perhaps with a query;
//   - has one Host, at most one of every other header, all of printable ASCII, and none that says how the connection or the
//     transfer is to be treated, except Content-Length and "Connection: keep-alive";
//   - fits into 4 KiB with its body, and comes within a second from its first byte on;
//   - is one that the handler says it answers at once.
//
// The handler gets the same request as from net/http; tests compare the two (FuzzParse, FuzzTalk). These are the differences:
//
//   - the request, its header, URL and body are used again for the next one; the handler keeps none of them;
//   - the context of the request is that of the connection: it does not end when the client hangs up, since nobody reads
//     while the request is handled;
//   - the answer leaves at once when it is flushed or the handler returns, with a Content-Length; nothing can be streamed.
package fastpath
