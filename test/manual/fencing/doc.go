// Package fencing checks that the recipes in docs/concepts/fencing.md and package client/fence
// reject stale writers. It uses real PostgreSQL, MariaDB, SQLite, Redis and nginx, and a fake
// object store. It is a separate module so that the drivers are not dependencies of the server.
//
// A test is skipped if its server is not installed, except in CI, where it fails.
package fencing
