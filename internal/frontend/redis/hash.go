package redis

import "strconv"

// Redisson's RLock is a hash with one field: the field's name identifies the holder, and its value
// is the reentrancy count. Every other lock appears as a hash without that field, so that the locks
// of different libraries exclude each other.

func hexists(tx *tx, args []string) (any, error) {
	count, err := hget(tx, args)
	if err != nil || count == nil {
		return int64(0), err
	}
	return int64(1), nil
}

func hget(tx *tx, args []string) (any, error) {
	key, err := tx.key(args[0])
	if err != nil || !key.now.hash || key.foreign || key.now.text != args[1] {
		return nil, err
	}
	return strconv.Itoa(key.now.count), nil
}

func hincrby(tx *tx, args []string) (any, error) {
	delta, err := parseInt(args[2])
	if err != nil {
		return nil, err
	}
	key, err := tx.key(args[0])
	if err != nil {
		return nil, err
	}

	updated := key.now
	switch {
	case !updated.exists:
		updated = value{hash: true, text: args[1]}
	case key.foreign:
		return nil, errForeign
	case !updated.hash:
		return nil, errWrongType
	case updated.text != args[1]:
		return nil, errOneField
	}
	updated.count += int(delta)

	renewed := key.renewed || !key.now.exists // HINCRBY keeps the TTL of an existing key
	err = tx.put(args[0], key, updated)
	key.renewed = renewed
	return int64(updated.count), err
}

var errOneField = errorReply("UNSUPPORTED a hash can have only one field, as in Redisson's RLock")
