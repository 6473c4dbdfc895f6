package cluster

import (
	"errors"
	"fmt"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node/nodeerr"
)

// DecodeOutcome is the inverse of EncodeOutcome.
func DecodeOutcome(wire *command.WireOutcome) locktable.Outcome {
	outcome := locktable.Outcome{
		Code:      locktable.Code(wire.GetCode()),
		Mode:      wire.GetMode(),
		Slots:     wire.GetSlots(),
		Token:     wire.GetToken(),
		TTL:       time.Duration(wire.GetTtl()),
		Deadline:  locktable.Time(wire.GetDeadline()),
		Waited:    time.Duration(wire.GetWaited()),
		Position:  int(wire.GetPosition()),
		Released:  int(wire.GetReleased()),
		Detail:    wire.GetDetail(),
		Now:       locktable.Time(wire.GetNow()),
		Expected:  time.Duration(wire.GetExpected()),
		Names:     wire.GetLocks(),
		HeadStart: time.Duration(wire.GetHeadStart()),
		Permits: locktable.Permits{
			Take:    wire.GetTake(),
			Per:     time.Duration(wire.GetPer()),
			Numbers: locktable.ToNumbers(wire.GetPermits()),
		},
	}

	if holder := wire.GetHolder(); holder != nil {
		outcome.Holder = &locktable.Holder{
			Owner:    holder.GetOwner(),
			Metadata: holder.GetMetadata(),
			Mode:     holder.GetMode(),
			Token:    holder.GetToken(),
			Since:    locktable.Time(holder.GetSince()),
			Deadline: locktable.Time(holder.GetDeadline()),
			Holders:  int(holder.GetHolders()),
			Waiters:  int(holder.GetWaiters()),
			Slots:    holder.GetSlots(),
			Per:      time.Duration(holder.GetPer()),
			Taken:    holder.GetTaken(),
			Paused:   holder.GetPaused(),
		}
	}

	if blocker := wire.GetBlockedBy(); blocker != nil {
		outcome.BlockedBy = &locktable.Blocker{
			Name:     blocker.GetName(),
			Owner:    blocker.GetOwner(),
			Token:    blocker.GetToken(),
			Queued:   blocker.GetQueued(),
			Deadline: locktable.Time(blocker.GetDeadline()),
		}
	}

	if len(wire.GetMembers()) > 0 {
		outcome.Members = &locktable.Members{}
		for _, member := range wire.GetMembers() {
			outcome.Members.Locks = append(outcome.Members.Locks, locktable.Member{
				Name:  member.GetName(),
				Slots: member.GetSlots(),
				Per:   time.Duration(member.GetPer()),
				Tree:  member.GetTree(),
			})
		}
	}

	if ask := wire.GetAsk(); ask != nil {
		outcome.Ask = &locktable.AskInfo{
			Owner:  ask.GetOwner(),
			Reason: ask.GetReason(),
			At:     locktable.Time(ask.GetAt()),
			Until:  locktable.Time(ask.GetUntil()),
		}
	}

	if cycle := wire.GetCycle(); len(cycle) > 0 {
		outcome.Cycle = &locktable.Chain{}
		for _, wait := range cycle {
			outcome.Cycle.Waits = append(outcome.Cycle.Waits, locktable.Wait{
				Owner:  wait.GetOwner(),
				Lock:   wait.GetWaitsFor(),
				HeldBy: wait.GetHeldBy(),
				Token:  wait.GetToken(),
				Queued: wait.GetQueued(),
				Via:    wait.GetVia(),
			})
		}
	}

	if task := wire.GetTask(); task != nil {
		outcome.Task = decodeTask(task)
	}
	return outcome
}

func decodeTask(task *command.WireTask) *locktable.TaskInfo {
	return &locktable.TaskInfo{
		Name:          task.GetName(),
		Status:        locktable.TaskStatus(task.GetStatus()),
		Attempts:      task.GetAttempts(),
		MaxAttempts:   task.GetMaxAttempts(),
		Token:         task.GetToken(),
		AtMostOnce:    task.GetAtMostOnce(),
		Owner:         task.GetOwner(),
		Metadata:      task.GetMetadata(),
		Text:          task.GetText(),
		Progress:      task.GetProgress(),
		Since:         locktable.Time(task.GetSince()),
		Deadline:      locktable.Time(task.GetDeadline()),
		TTL:           time.Duration(task.GetTtl()),
		Ended:         locktable.Time(task.GetEnded()),
		KeepUntil:     locktable.Time(task.GetKeepUntil()),
		ClaimableAt:   locktable.Time(task.GetClaimableAt()),
		SlotStart:     task.GetSlotStart(),
		SlotEnd:       task.GetSlotEnd(),
		Waiters:       int(task.GetWaiters()),
		Revision:      task.GetRevision(),
		NewSchedule:   task.GetNewSchedule(),
		Reserved:      task.GetReserved(),
		Requested:     task.GetRequested(),
		OtherSchedule: task.GetOtherSchedule(),
	}
}

// EncodeOutcome returns the form in which an outcome is sent to another node.
func EncodeOutcome(outcome *locktable.Outcome) *command.WireOutcome {
	wire := &command.WireOutcome{
		Code:      uint32(outcome.Code),
		Mode:      outcome.Mode,
		Slots:     outcome.Slots,
		Token:     outcome.Token,
		Ttl:       int64(outcome.TTL),
		Deadline:  int64(outcome.Deadline),
		Waited:    int64(outcome.Waited),
		Position:  int64(outcome.Position),
		Released:  int64(outcome.Released),
		Detail:    outcome.Detail,
		Now:       int64(outcome.Now),
		Expected:  int64(outcome.Expected),
		Take:      outcome.Permits.Take,
		Per:       int64(outcome.Permits.Per),
		Permits:   outcome.Permits.Numbers.List(),
		Locks:     outcome.Names,
		HeadStart: int64(outcome.HeadStart),
	}

	if holder := outcome.Holder; holder != nil {
		wire.Holder = &command.WireHolder{
			Owner:    holder.Owner,
			Metadata: holder.Metadata,
			Mode:     holder.Mode,
			Token:    holder.Token,
			Since:    int64(holder.Since),
			Deadline: int64(holder.Deadline),
			Holders:  int64(holder.Holders),
			Waiters:  int64(holder.Waiters),
			Slots:    holder.Slots,
			Per:      int64(holder.Per),
			Taken:    holder.Taken,
			Paused:   holder.Paused,
		}
	}

	if blocker := outcome.BlockedBy; blocker != nil {
		wire.BlockedBy = &command.WireBlocker{
			Name:     blocker.Name,
			Owner:    blocker.Owner,
			Token:    blocker.Token,
			Queued:   blocker.Queued,
			Deadline: int64(blocker.Deadline),
		}
	}

	if outcome.Members != nil {
		for _, member := range outcome.Members.Locks {
			wire.Members = append(wire.Members, &command.SetMember{
				Name:  member.Name,
				Slots: member.Slots,
				Per:   int64(member.Per),
				Tree:  member.Tree,
			})
		}
	}

	if ask := outcome.Ask; ask != nil {
		wire.Ask = &command.WireAsk{
			Owner:  ask.Owner,
			Reason: ask.Reason,
			At:     int64(ask.At),
			Until:  int64(ask.Until),
		}
	}

	if outcome.Cycle != nil {
		for _, wait := range outcome.Cycle.Waits {
			wire.Cycle = append(wire.Cycle, &command.WireWait{
				Owner:    wait.Owner,
				WaitsFor: wait.Lock,
				HeldBy:   wait.HeldBy,
				Token:    wait.Token,
				Queued:   wait.Queued,
				Via:      wait.Via,
			})
		}
	}

	if outcome.Task != nil {
		wire.Task = encodeTask(outcome.Task)
	}
	return wire
}

func encodeTask(task *locktable.TaskInfo) *command.WireTask {
	return &command.WireTask{
		Name:          task.Name,
		Status:        uint32(task.Status),
		Attempts:      task.Attempts,
		MaxAttempts:   task.MaxAttempts,
		Token:         task.Token,
		AtMostOnce:    task.AtMostOnce,
		Owner:         task.Owner,
		Metadata:      task.Metadata,
		Text:          task.Text,
		Progress:      task.Progress,
		Since:         int64(task.Since),
		Deadline:      int64(task.Deadline),
		Ttl:           int64(task.TTL),
		Ended:         int64(task.Ended),
		KeepUntil:     int64(task.KeepUntil),
		ClaimableAt:   int64(task.ClaimableAt),
		SlotStart:     task.SlotStart,
		SlotEnd:       task.SlotEnd,
		Waiters:       int64(task.Waiters),
		Revision:      task.Revision,
		NewSchedule:   task.NewSchedule,
		Reserved:      task.Reserved,
		Requested:     task.Requested,
		OtherSchedule: task.OtherSchedule,
	}
}

// failures maps the wire form of a command's error to its sentinel.
var failures = map[command.WireOutcome_Failure]error{
	command.WireOutcome_STOPPING:          nodeerr.ErrStopping,
	command.WireOutcome_UNAVAILABLE:       nodeerr.ErrUnavailable,
	command.WireOutcome_OUTCOME_UNKNOWN:   nodeerr.ErrUnknown,
	command.WireOutcome_DISK_FULL:         nodeerr.ErrDiskFull,
	command.WireOutcome_OVERLOADED:        nodeerr.ErrOverloaded,
	command.WireOutcome_MALFORMED:         nodeerr.ErrMalformed,
	command.WireOutcome_NOT_YET_SUPPORTED: nodeerr.ErrNotYetSupported,
}

// EncodeFailure returns the form in which a command's error is sent to another node.
func EncodeFailure(err error) *command.WireOutcome {
	if !errors.Is(err, nodeerr.ErrUnknown) { // ErrUnknown takes precedence over anything else in err
		for failure, sentinel := range failures {
			if errors.Is(err, sentinel) {
				return &command.WireOutcome{Failure: failure}
			}
		}
	}
	return &command.WireOutcome{Failure: command.WireOutcome_OUTCOME_UNKNOWN}
}

// DecodeFailure returns the error that wire reports, or nil if wire is an outcome.
func DecodeFailure(wire *command.WireOutcome) error {
	if wire.GetFailure() == command.WireOutcome_NONE {
		return nil
	}
	if err, ok := failures[wire.GetFailure()]; ok {
		return fmt.Errorf("%w (at the leader)", err)
	}
	return fmt.Errorf("%w: the leader reported failure code %d", nodeerr.ErrUnknown, wire.GetFailure())
}
