package redis

import (
	"cmp"
	"strings"
	"time"
)

func (v value) kind() status {
	switch {
	case !v.exists:
		return "none"
	case v.hash:
		return "hash"
	}
	return "string"
}

func get(tx *tx, args []string) (any, error) {
	if lock, err := tx.fencedLock(args[0]); err != nil {
		return nil, err
	} else if lock != nil {
		return lock.newestToken(), nil
	}

	key, err := tx.key(args[0])
	if err != nil || !key.now.exists {
		return nil, err
	}
	return key.displayValue(), nil
}

func mget(tx *tx, args []string) (any, error) {
	tx.declare(args...)
	values := make([]any, len(args))
	for i, name := range args {
		key, err := tx.key(name)
		if err != nil {
			return nil, err
		}
		if key.now.exists && !key.now.hash {
			values[i] = key.displayValue()
		}
	}
	return values, nil
}

// parseRange parses two inclusive indexes, of which negative ones count from the end. The results
// may be negative.
func parseRange(first, last string, length int) (from, to int64, err error) {
	from, err = parseInt(first)
	to, lastErr := parseInt(last)
	if from < 0 {
		from += int64(length)
	}
	if to < 0 {
		to += int64(length)
	}
	return from, min(to, int64(length)-1), cmp.Or(err, lastErr)
}

func getRange(tx *tx, args []string) (any, error) {
	key, err := tx.key(args[0])
	if err != nil {
		return nil, err
	}

	text := key.displayValue()
	from, to, err := parseRange(args[1], args[2], len(text))
	// Redis moves an end that lies before the string to its first byte, except in this case.
	backwards := strings.HasPrefix(args[1], "-") && from > to
	from = max(0, from)
	to = max(0, to)
	if err != nil || backwards || from > to || text == "" {
		return "", err
	}
	return text[from : to+1], nil
}

func exists(tx *tx, args []string) (any, error) {
	tx.declare(args...)
	var found int64
	for _, name := range args {
		key, err := tx.key(name)
		if err != nil {
			return nil, err
		}
		if key.now.exists {
			found++
		}
	}
	return found, nil
}

// setOptions holds the options of SET.
type setOptions struct {
	nx, xx, get, keep bool
	equal             *string
	unit              string // of ttl
	ttl               time.Duration
}

func (o *setOptions) read(args []string) error {
	for len(args) > 0 {
		option := strings.ToUpper(args[0])
		args = args[1:]
		switch option {
		case "NX":
			o.nx = true
		case "XX":
			o.xx = true
		case "GET":
			o.get = true
		case "KEEPTTL":
			o.keep = true
		case "IFEQ":
			if len(args) == 0 {
				return errSyntax
			}
			o.equal = &args[0]
			args = args[1:]
		case "EX", "PX", "EXAT", "PXAT":
			if len(args) == 0 || (o.unit != "" && o.unit != option) {
				return errSyntax
			}
			o.unit = option
			var err error
			if o.ttl, err = parseTTL("set", option, args[0]); err != nil {
				return err
			}
			args = args[1:]
		default:
			return errSyntax
		}
	}

	if (o.nx && (o.xx || o.equal != nil)) || (o.keep && o.ttl != 0) {
		return errSyntax
	}
	return nil
}

func set(tx *tx, args []string) (any, error) {
	var opts setOptions
	if err := opts.read(args[2:]); err != nil {
		return nil, err
	}
	key, err := tx.key(args[0])
	if err != nil {
		return nil, err
	}

	var old any
	if opts.get && key.now.exists {
		old = key.displayValue()
	}
	if (opts.nx && key.now.exists) || (opts.xx && !key.now.exists) || (opts.equal != nil && !key.hasValue(*opts.equal)) {
		return old, nil
	}

	if opts.keep {
		opts.ttl = key.ttl()
	}
	switch {
	case opts.get && key.now.hash:
		err = errWrongType
	case opts.ttl < 0:
		err = tx.remove(args[0], key)
	default:
		err = tx.put(args[0], key, value{text: args[1], ttl: opts.ttl})
	}
	if err != nil || opts.get {
		return old, err
	}
	return status("OK"), nil
}

func getSet(tx *tx, args []string) (any, error) { return set(tx, []string{args[0], args[1], "GET"}) }

// setNX implements SETNX.
func setNX(tx *tx, args []string) (any, error) { return msetNX(tx, args) }

// setEx returns the handler for SETEX or PSETEX.
func setEx(name, unit string) func(tx *tx, args []string) (any, error) {
	return func(tx *tx, args []string) (any, error) {
		ttl, err := parseTTL(name, unit, args[1])
		if err != nil {
			return nil, err
		}
		key, err := tx.key(args[0])
		if err != nil {
			return nil, err
		}
		return status("OK"), tx.put(args[0], key, value{text: args[2], ttl: ttl})
	}
}

func mset(tx *tx, args []string) (any, error) {
	if len(args)%2 != 0 {
		return nil, errArity("mset")
	}

	tx.declare(args...)
	for i := 0; i < len(args); i += 2 {
		key, err := tx.key(args[i])
		if err != nil {
			return nil, err
		}
		if err := tx.put(args[i], key, value{text: args[i+1]}); err != nil {
			return nil, err
		}
	}
	return status("OK"), nil
}

// msetNX implements MSETNX, which sets nothing if any of the keys exists.
func msetNX(tx *tx, args []string) (any, error) {
	if len(args)%2 != 0 {
		return nil, errArity("msetnx")
	}

	tx.declare(args...)
	for i := 0; i < len(args); i += 2 {
		if key, err := tx.key(args[i]); err != nil || key.now.exists {
			return int64(0), err
		}
	}

	_, err := mset(tx, args)
	return int64(1), err
}

func del(tx *tx, args []string) (any, error) {
	if len(args) == 1 && isMarker(args[0]) && !tx.inScriptOrMulti() {
		return tx.c.hideMarker(args[0]), nil
	}

	tx.declare(args...)
	var deleted int64
	for _, name := range args {
		key, err := tx.key(name)
		if err != nil {
			return nil, err
		}
		if key.now.exists {
			deleted++
			if err := tx.remove(name, key); err != nil {
				return nil, err
			}
		}
	}
	return deleted, nil
}

func getDel(tx *tx, args []string) (any, error) {
	key, err := tx.key(args[0])
	switch {
	case err != nil || !key.now.exists:
		return nil, err
	case key.now.hash:
		return nil, errWrongType
	}
	old := key.displayValue()
	return old, tx.remove(args[0], key)
}

// deleteIf deletes the key if its value equals text or, if ifEqual is false, if it differs.
func (t *tx) deleteIf(name, text string, ifEqual bool) (any, error) {
	key, err := t.key(name)
	if err != nil || !key.now.exists || key.hasValue(text) != ifEqual {
		return int64(0), err
	}
	if key.now.hash {
		return nil, errWrongType
	}
	return int64(1), t.remove(name, key)
}

func delEx(tx *tx, args []string) (any, error) {
	if len(args) == 1 {
		return del(tx, args)
	}
	if len(args) != 3 {
		return nil, errSyntax
	}

	switch strings.ToUpper(args[1]) {
	case "IFEQ":
		return tx.deleteIf(args[0], args[2], true)
	case "IFNE":
		return tx.deleteIf(args[0], args[2], false)
	}
	return nil, errSyntax
}
