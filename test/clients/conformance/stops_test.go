//go:build linux

package conformance

import (
	"maps"
	"slices"
)

// stops is the table for the rule that work which has received a request to stop has not succeeded, and
// that work which has not received one has. Each cause meets three functions, which all return normally:
//
//   - "obeys" returns when it receives the request.
//   - "ignores" never looks for one, and finishes after it.
//   - "uses early" looks for one before there is any, as a first query would, and finishes after it.
var stops = []struct {
	cause   string
	options request // of the op "stoppable_once"
	before  request // a step before the call, if any
	during  request // a step while the function runs, if any

	failure string // of the call, if the function has received the request
	// refusesSuccess is set if the server rejects the success of a function that has received nothing.
	refusesSuccess bool
	// interruptedIn lists the clients in which even a function that ignores the request has received it.
	interruptedIn []string
}{
	{
		// The server keeps the claim, as it does if its own clock has stopped.
		cause:         "outage",
		options:       request{"linger": 5},
		before:        request{"op": "fault", "kind": "lose_response", "path": "/renew"},
		failure:       "lost",
		interruptedIn: []string{"python-asyncio", "java"},
	},
	{
		cause:         "shutdown",
		options:       request{"linger": 1, "shutdown": true},
		failure:       "cancelled",
		interruptedIn: []string{"python-threads", "python-asyncio", "java"},
	},
	{
		cause:         "maximum holding time",
		options:       request{"linger": 2, "max_hold": 1},
		failure:       "lost",
		interruptedIn: []string{"python-asyncio", "java", "cli"},
	},
	{
		cause:          "force-release",
		options:        request{"linger": 4},
		during:         request{"op": "forget", "name": "$t"},
		failure:        "lost",
		refusesSuccess: true,
		interruptedIn:  []string{"python-asyncio", "java"},
	},
}

// stopScenarios returns the scenarios of the table stops for one driver. Their numbers start at first.
func stopScenarios(d driver, first int) (all []scenario) {
	for _, stop := range stops {
		for _, function := range []string{"obeys", "ignores", "uses early"} {
			if function == "uses early" && d.processPerCall { // a command has no context or signal to pass on
				continue
			}

			s := scenario{Name: "stops/" + stop.cause + "/" + function, Idle: true, Timed: true, stretch: 1}
			add := func(steps ...request) { s.Steps = append(s.Steps, steps...) }

			call := request{"op": "stoppable_once", "name": "$t", "ttl": 4, "lease": "l", "background": true}
			call["obeys"] = function == "obeys"
			if function == "uses early" {
				call["uses_early"] = true
			}
			maps.Copy(call, stop.options)

			if stop.before != nil {
				add(stop.before)
			}
			add(call)
			if stop.during != nil {
				s.racesWithWork = true
				add(request{"op": "task_state", "name": "$t", "want": request{"status": "running"}}, stop.during)
			}

			failure := request{"op": "await", "lease": "l", "want": stop.failure}
			if d.diesOfShutdown && stop.cause == "shutdown" {
				s.Application = true
				failure["want"] = "other"
				failure["says"] = []string{"cannot read from the driver"}
			}
			nextAttempt := request{"op": "claim", "name": "$t", "key": "{key}", "wait": 20, "want": request{"status": "claimed"}}

			switch {
			case function == "obeys" || slices.Contains(stop.interruptedIn, d.name):
				add(failure, request{"op": "sent", "method": "POST", "path": "/complete", "at_most": 0}, nextAttempt)
			case stop.refusesSuccess:
				add(failure, request{"op": "sent", "method": "POST", "path": "/complete", "at_least": 1}, nextAttempt)
			default:
				add(request{"op": "await", "lease": "l"}, request{"op": "task_state", "name": "$t", "want": request{"status": "done"}})
			}
			all = append(all, s.instance(first+len(all), "", ""))
		}
	}
	return all
}
