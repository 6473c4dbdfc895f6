// Package httpserver is the HTTP layer that the HTTP frontends share. It routes requests, rejects
// cross-origin requests from browsers, authenticates callers, decodes JSON bodies, writes errors
// and records metrics. It also has what several frontends need to know about locks, such as how to
// parse a TTL and a wait, and the HTTP status of each error code.
//
// A [Frontend] is a table of routes and an error format. Its handlers receive a [Call], which they
// pass to the service as the client.
package httpserver
