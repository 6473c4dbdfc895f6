#!/bin/sh
# Five hosts with skewed clocks start the same nightly job at different times. The cluster's wall
# clock determines the scheduled run: the first host to claim it runs the job, and the others skip
# it. --at-least prevents back-to-back runs when a claim falls just before the next scheduled time.
set -u
task=${1:-nightly-report}

machine() { # arguments: name, clock lag in seconds
    sleep "$2"
    key=$(doubledutch task claim --cron "30 2 * * *" --timezone Europe/Zurich --start-within 24h --at-least 1h --ttl 10m --owner "$1" "$task" 2>/dev/null)
    case $? in
    0)
        echo "$1 runs the job"
        echo "$key" | doubledutch task complete "$task" - --result "by $1" >/dev/null
        ;;
    3 | 6) echo "$1 has nothing to do" ;; # running elsewhere, or already done
    *) echo "$1 failed to claim the task" >&2; exit 1 ;;
    esac
}

for m in "machine-1 0.4" "machine-2 0.1" "machine-3 0" "machine-4 0.2" "machine-5 0"; do
    # shellcheck disable=SC2086 # split into name and delay
    machine $m &
done
wait
