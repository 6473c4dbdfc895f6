package service

import (
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// Each new command must be added here with the permission that it requires.
func TestEveryCommandRequiresAPermission(t *testing.T) {
	rule := map[string]acl.Permission{
		"acquire": acl.Lock, "release": acl.Lock, "renew": acl.Lock,
		"open_session": acl.Read, "renew_session": acl.Read, "end_session": acl.Read,
		"claim_task": acl.Task, "finish_task": acl.Task, "renew_task": acl.Task, "forget_task": acl.Task, "settle_task": acl.Task, "control_task": acl.Task,
		"ask": acl.Break, "break": acl.Break, "hand_over": acl.Break,
		"put_access_token": acl.Admin, "remove_access_token": acl.Admin, "put_limit": acl.Break, "remove_limit": acl.Break, "configure": acl.Admin, "raise": acl.Admin,
		"reset_lock": acl.Break, "end_sessions": acl.Admin,
		"conditional": acl.Admin, "txn": acl.Admin, // DoAll and DoTxn authorize these per lock instead
		"calendar": acl.Read,  // with force, it requires admin
		"abandon":  acl.Admin, // this one and the following are internal to the cluster
		"revoke":   acl.Admin, "deliver": acl.Admin,
		"poll": acl.Admin,
	}
	fields := (&command.Command{}).ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		c := &command.Command{}
		f := fields.Get(i)
		c.ProtoReflect().Set(f, c.ProtoReflect().NewField(f))
		want, ok := rule[string(f.Name())]
		if got, _ := requiredFor(c); !ok || got != want {
			t.Errorf("%s: got permission %s, want %q", f.Name(), got, want)
		}
	}
	if got, _ := requiredFor(command.FromCalendar(&command.Calendar{Force: true})); got != acl.Admin {
		t.Errorf("a forced calendar change: got permission %s, want admin", got)
	}
}
