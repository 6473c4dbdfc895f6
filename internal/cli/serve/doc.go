// Package serve implements "doubledutch serve". It turns flags into a node and a server, starts
// them, and integrates with the operating system: signals, resource limits and systemd.
package serve
