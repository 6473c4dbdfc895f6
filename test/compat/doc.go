// Package compat checks that the current tree keeps the compatibility promise: applications written
// against the previous release keep working. It exports that release from git history, compares
// its public interfaces with the current ones, and runs its black-box tests against the current
// server binary, first with its own client libraries and then with the current ones. It also
// checks that each of the two servers opens the data directories that the other has written, and that
// a cluster keeps all its state through a rolling upgrade and a rollback.
//
// The tests are behind the build tag "compat". Run them with "make test-compat test-compat-full",
// and the rolling upgrades with "make upgrade".
package compat
