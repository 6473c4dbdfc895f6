# The lock commands from Redis's documentation.
source ./check.sh
client redis-cli redis-tools
cli() { redis-cli -h "$host" -p "$port" "$@"; }

check lock OK cli SET redis-cli:lock s3cret NX PX 900000
check 'reject a second acquire' '' cli SET redis-cli:lock other NX PX 900000
check inspect s3cret cli GET redis-cli:lock
check expiry '[6-9][0-9]{2}' cli TTL redis-cli:lock
script='if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) else return 0 end'
check "reject another client's release" 0 cli EVAL "$script" 1 redis-cli:lock other
check release 1 cli EVAL "$script" 1 redis-cli:lock s3cret
report '' end
