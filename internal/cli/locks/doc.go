// Package locks implements the client commands for locks, limits and elections. Options declares the
// acquire options that "acquire" and "run" share.
package locks
