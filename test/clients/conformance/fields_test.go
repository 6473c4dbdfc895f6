//go:build linux

package conformance

import "slices"

// expectations are the fields that any step may have.
var expectations = []string{"want", "says", "within", "lasts", "permits", "blocked_by"}

// runnerFields lists the other fields of the runner's own operations. It omits the operations that pass
// their fields to the server or a driver, because those reject the fields that they do not know.
var runnerFields = map[string][]string{
	"rival":      {"name", "wait"},
	"break":      {"name", "now"},
	"ask":        {"name"},
	"change_ttl": {"name", "key", "ttl"},
	"complete":   {"name", "key"},
	"fail":       {"name", "key"},
	"forget":     {"name", "now"},
	"state":      {"name"},
	"task_state": {"name"},
	"await":      {"lease"},
	"pause":      {"after"},

	"fault":              {"server", "kind", "method", "path", "disconnect", "times", "then", "delay"},
	"fault_over":         {"server", "after"},
	"resume":             {"server"},
	"deliver":            {"server"},
	"come_up":            {"server", "after"},
	"kill_connections":   {"server", "kind", "count"},
	"revive_connections": {"server"},

	"requests":           {"server"},
	"responded":          {"server", "method", "path", "status", "stream", "at_most"},
	"sent":               {"server", "method", "path", "at_least", "at_most"},
	"probes":             {"server", "at_least", "at_most"},
	"dead_requests":      {"server", "at_least", "at_most"},
	"dead_posts":         {"server", "at_least", "at_most"},
	"requests_after_401": {"server", "at_least", "at_most"},

	"rotate":              {},
	"revoke":              {},
	"restrict":            {"name"},
	"end_sessions":        {},
	"store_secret":        {},
	"renew_certificate":   {"server"},
	"reject_certificates": {"server"},

	"stop":           {"replica", "background"},
	"await_stop":     {"replica"},
	"job_state":      {"replica"},
	"job_status":     {"replica"},
	"crash":          {"replica", "signal"},
	"logged":         {"replica", "name", "at_least"},
	"journal":        {"lines", "more", "finish"},
	"warnings":       {"name", "at_least", "at_most", "without"},
	"work":           {"fail", "hold"},
	"starts":         {"at_least", "at_most"},
	"claims":         {"name", "at_least", "at_most"},
	"asks":           {"name", "at_least", "at_most"},
	"operator":       {"name", "action"},
	"each_time_once": {"name"},
}

// unknownField returns a field of the step that the runner would ignore, or "" if there is none.
func unknownField(step request) string {
	op, _ := step["op"].(string)
	own, isRunners := runnerFields[op]
	if !isRunners {
		return ""
	}

	known := slices.Concat([]string{"op"}, expectations, own)
	for field := range step {
		if !slices.Contains(known, field) {
			return field
		}
	}
	return ""
}
