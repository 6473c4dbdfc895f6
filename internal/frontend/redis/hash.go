package redis

import "strconv"

// Redisson's RLock is a hash with one field: the field's name identifies the holder, and its value
// is the reentrancy count. Every other lock appears as a hash without that field, so that the locks
// of different libraries exclude each other.

func hexists(t *tx, args []string) (any, error) {
	n, err := hget(t, args)
	if err != nil || n == nil {
		return int64(0), err
	}
	return int64(1), nil
}

func hget(t *tx, args []string) (any, error) {
	k, err := t.key(args[0])
	if err != nil || !k.now.hash || k.foreign || k.now.text != args[1] {
		return nil, err
	}
	return strconv.Itoa(k.now.count), nil
}

func hincrby(t *tx, args []string) (any, error) {
	n, err := parseInt(args[2])
	if err != nil {
		return nil, err
	}
	k, err := t.key(args[0])
	if err != nil {
		return nil, err
	}
	v := k.now
	switch {
	case !v.exists:
		v = value{hash: true, text: args[1]}
	case k.foreign:
		return nil, errForeign
	case !v.hash:
		return nil, errWrongType
	case v.text != args[1]:
		return nil, errOneField
	}
	v.count += int(n)
	renewed := k.renewed || !k.now.exists // HINCRBY keeps the TTL of an existing key
	err = t.put(args[0], k, v)
	k.renewed = renewed
	return int64(v.count), err
}

var errOneField = errorReply("UNSUPPORTED a hash can have only one field, as in Redisson's RLock")
