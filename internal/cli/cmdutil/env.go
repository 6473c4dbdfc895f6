package cmdutil

// EnvPrefix is the prefix of all environment variables.
const EnvPrefix = "DOUBLEDUTCH"

// LeaseVariables are the environment variables, without EnvPrefix, that describe the leases of the
// innermost "run". A nested run does not pass them on.
var LeaseVariables = []string{
	"LOCK", "FENCING_TOKEN", "TOKEN", "PERMIT", "PERMITS", "KEY", "KEY_FILE", "USAGE_FILE", "EXPIRES_FD", "LOST_FD",
	"TASK", "TASK_ATTEMPT", "TASK_KEY_FILE", "TASK_SCHEDULED", "TASK_TOKEN",
}
