//go:build linux

// Package harness supports black-box tests of the doubledutch binary. It builds the binary, manages
// processes, creates small file systems, and injects system call faults with strace. Its functions
// return errors instead of failing the test.
package harness
