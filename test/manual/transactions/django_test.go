//go:build linux && clients

package transactions

import "testing"

func TestDjangoLosesNoUpdateToALockInsideATransaction(t *testing.T) {
	django := stacks["django"]
	argv := django.build(t, django.assemble(t))
	testWrongOrder(t, argv, "RuntimeError: the lock 'counter' would end before Django commits")
}
