package tasks

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// This file completes the JSON of a skipped run. If a client has claimed the run in order to skip
// it, the server reports the fields of that attempt. Scripts rely on them, so they are also printed
// if the server has skipped the run. The HTTP API cannot do that, because its fencing tokens start at 1.

// withDefault appends a field to a non-empty object that lacks it. value is JSON text.
func withDefault(object json.RawMessage, name, value string) json.RawMessage {
	var fields map[string]json.RawMessage
	if json.Unmarshal(object, &fields) != nil || fields[name] != nil {
		return object
	}

	unclosed := bytes.TrimSuffix(bytes.TrimSpace(object), []byte("}"))
	return fmt.Appendf(nil, "%s,%q:%s}", unclosed, name, value)
}

// fillSkippedTask gives a skipped task the fencing token 0, unless it has one.
func fillSkippedTask(task json.RawMessage) json.RawMessage {
	if !bytes.Contains(task, []byte(`"skipped":true`)) { // cheaper than decoding a long listing
		return task
	}
	return withDefault(task, "token", "0")
}

// fillSkippedClaim completes the response to a claim whose run the server has skipped.
func (t *claimCmd) fillSkippedClaim(ctx context.Context, server *cmdutil.Client, response json.RawMessage) json.RawMessage {
	response = fillSkippedTask(response)
	if t.MaxAttempts > 0 {
		response = withDefault(response, "max_attempts", fmt.Sprint(t.MaxAttempts))
	}
	if t.AtMostOnce {
		response = withDefault(response, "at_most_once", "true")
	}

	// Only a read of the task returns the other fields.
	var task map[string]json.RawMessage
	if server.Get(ctx, t.Name.Path("tasks"), &task) != nil {
		return response
	}
	if outcome := string(task["outcome"]); outcome == `"skipped"` { // during a pause, it is an earlier run's
		response = withDefault(response, "outcome", outcome)
	}
	for _, name := range []string{"schedule", "last_success", "overdue", "paused", "attention"} {
		if value, ok := task[name]; ok {
			response = withDefault(response, name, string(value))
		}
	}
	return response
}
