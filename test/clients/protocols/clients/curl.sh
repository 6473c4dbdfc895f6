# The text API, as a shell script uses it.
source ./check.sh
client curl curl
get() { curl -s "http://$host:$port/$1"; }

key=$(get getLock/curl/60)
check lock '[0-9A-Za-z]{32}' echo "$key"
check 'reject a second acquire' false get getLock/curl
check wait false get 'getLock/curl?timeout=0.2'
check release released get "releaseLock/curl/$key"
report '' end
