// Package server assembles the frontends, their listeners, the metrics and the audit log on top of
// a node. It also serves the routes that belong to no frontend: health checks, metrics, the OpenAPI
// document and the console.
//
// It guarantees the following:
//
//   - Server.frontends lists every HTTP route. Any other request gets 404 or 405.
//   - Names are taken from the path as it was sent, without cleaning or redirects.
//   - A request is authenticated before its body is read.
//   - A request that gets a 4xx response has acquired nothing.
//   - A grant is final once its response has started; see package service.
//   - Lock keys, session IDs, API keys, paths, queries and bodies never appear in logs or metrics.
package server
