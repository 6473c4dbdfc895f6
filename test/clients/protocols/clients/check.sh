# Runs a client's operations, and prints one line of JSON for each.
# shellcheck shell=bash
host=$1 port=$2

report() { # report TEST OUTCOME [TEXT]
	printf '{"test": "%s", "outcome": "%s", "text": "%s"}\n' "$1" "$2" "$(tr -d '"\\' <<<"${3:-}" | tr '\n' ' ' | sed 's/ *$//')"
}

check() { # check TEST PATTERN COMMAND...: the whole output must match the pattern
	local test=$1 pattern=$2 out
	shift 2
	out=$("$@" 2>&1) || true
	if [[ $out =~ ^($pattern)$ ]]; then report "$test" ok; else report "$test" failed "$* printed $out, want $pattern"; fi
}

client() { # client PROGRAM PACKAGE: reports its version, or that it is not installed
	if command -v "$1" >/dev/null; then
		report version ok "$("$1" --version | sed -nE '1s/.* ([0-9]+(\.[0-9]+)+).*/\1/p')"
	else
		report version skipped "not installed: $2"
		report '' end
		exit
	fi
}
