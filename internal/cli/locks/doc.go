// Package locks implements the client commands for locks, limits, tasks and elections. Options
// declares the acquire options that "acquire" and "run" share.
package locks
