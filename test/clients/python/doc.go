// Package python runs the tests in clients/python against the current server binary, and reports
// each as a Go subtest. It needs the build tag "clients".
package python
