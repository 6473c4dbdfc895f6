#!/bin/sh
# Three replicas start at the same time. One runs the schema migration, and the others wait for its
# result. If that replica dies, its task claim expires and another replica takes over.
set -u
task=${1:-migrate-42}

replica() {
    key=$(doubledutch task claim --wait 1m --ttl 30s --max-attempts 3 --owner "$1" "$task" 2>/dev/null)
    case $? in
    0)
        echo "$1 migrates"
        sleep 0.3 # the migration. A long one must renew: doubledutch task renew "$task" - --progress "3 of 7 tables"
        echo "$key" | doubledutch task complete "$task" - --result "schema is at version 42" >/dev/null || exit
        ;;
    6) ;; # another replica has completed the task
    *) echo "$1 cannot start: the migration failed" >&2; exit 1 ;;
    esac
    echo "$1 starts, $(doubledutch task show --result "$task")"
}

replica replica-1 & one=$!
replica replica-2 & two=$!
replica replica-3 & three=$!
wait $one && wait $two && wait $three
