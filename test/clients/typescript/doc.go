// Package typescript runs the tests in clients/typescript against the current server binary, and
// reports each as a Go subtest. It needs the build tag "clients".
package typescript
