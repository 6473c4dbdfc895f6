#!/usr/bin/env bash
# Posts a message when a finding that needs action appears, and when it clears. It needs curl and jq.
#
#   WEBHOOK_URL=https://chat.example.com/hooks/... notify.sh [FLAGS OF "doubledutch findings"]
#
# WEBHOOK_URL is the incoming webhook of a Slack or Mattermost channel. If a message cannot be
# delivered, the script exits. After a restart, it reports all current findings again.
set -euo pipefail
: "${WEBHOOK_URL:?set it to the incoming webhook of your chat}"

# Clients choose names, errors and output, so disarm the characters that form mentions and links. A
# zero-width space after "@" prevents a mention in Mattermost, and a code span prevents markup.
message='select(.severity == "error")
	| (if .last_output then "\nLast output: `\(.last_output | gsub("`"; "\u0027"))`" else "" end) as $output
	| "\(.event): \(.title): \(.names | join(", "))" + (if .event == "cleared" then "" else "\n\(.text)\($output)\n\(.advice)" end)
	| {text: (gsub("&"; "&amp;") | gsub("<"; "&lt;") | gsub(">"; "&gt;") | gsub("(?<![[:alnum:]])@"; "@\u200b"))}'

exec 3< <(exec doubledutch findings --watch --json "$@")
watcher=$!
trap 'kill "$watcher" 2>/dev/null' EXIT

while IFS= read -r change <&3; do
	body=$(jq --compact-output "$message" <<<"$change")
	if [[ $body ]]; then
		curl --silent --show-error --fail --retry 5 --max-time 30 --output /dev/null \
			--header 'Content-Type: application/json' --data-binary "$body" "$WEBHOOK_URL"
	fi
done
wait "$watcher"
