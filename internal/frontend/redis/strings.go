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

func get(t *tx, args []string) (any, error) {
	if lock, err := t.fencedLock(args[0]); err != nil {
		return nil, err
	} else if lock != nil {
		return lock.newestToken(), nil
	}
	k, err := t.key(args[0])
	if err != nil || !k.now.exists {
		return nil, err
	}
	return k.displayValue(), nil
}

func mget(t *tx, args []string) (any, error) {
	t.declare(args...)
	values := make([]any, len(args))
	for i, name := range args {
		k, err := t.key(name)
		if err != nil {
			return nil, err
		}
		if k.now.exists && !k.now.hash {
			values[i] = k.displayValue()
		}
	}
	return values, nil
}

// parseRange parses two inclusive indexes, of which negative ones count from the end. The results
// may be negative.
func parseRange(first, last string, length int) (from, to int64, err error) {
	from, err = parseInt(first)
	to, err2 := parseInt(last)
	if from < 0 {
		from += int64(length)
	}
	if to < 0 {
		to += int64(length)
	}
	return from, min(to, int64(length)-1), cmp.Or(err, err2)
}

func getRange(t *tx, args []string) (any, error) {
	k, err := t.key(args[0])
	if err != nil {
		return nil, err
	}
	s := k.displayValue()
	from, to, err := parseRange(args[1], args[2], len(s))
	// Redis moves an end that lies before the string to its first byte, except in this case.
	backwards := strings.HasPrefix(args[1], "-") && from > to
	if from, to = max(0, from), max(0, to); err != nil || backwards || from > to || s == "" {
		return "", err
	}
	return s[from : to+1], nil
}

func exists(t *tx, args []string) (any, error) {
	t.declare(args...)
	var n int64
	for _, name := range args {
		k, err := t.key(name)
		if err != nil {
			return nil, err
		}
		if k.now.exists {
			n++
		}
	}
	return n, nil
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
		word := strings.ToUpper(args[0])
		args = args[1:]
		switch word {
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
			o.equal, args = &args[0], args[1:]
		case "EX", "PX", "EXAT", "PXAT":
			if len(args) == 0 || (o.unit != "" && o.unit != word) {
				return errSyntax
			}
			o.unit = word
			var err error
			if o.ttl, err = parseTTL("set", word, args[0]); err != nil {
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

func set(t *tx, args []string) (any, error) {
	var o setOptions
	if err := o.read(args[2:]); err != nil {
		return nil, err
	}
	k, err := t.key(args[0])
	if err != nil {
		return nil, err
	}
	var old any
	if o.get && k.now.exists {
		old = k.displayValue()
	}
	if (o.nx && k.now.exists) || (o.xx && !k.now.exists) || (o.equal != nil && !k.hasValue(*o.equal)) {
		return old, nil
	}
	if o.keep {
		o.ttl = k.ttl()
	}
	switch {
	case o.get && k.now.hash:
		err = errWrongType
	case o.ttl < 0:
		err = t.remove(args[0], k)
	default:
		err = t.put(args[0], k, value{text: args[1], ttl: o.ttl})
	}
	if err != nil || o.get {
		return old, err
	}
	return status("OK"), nil
}

func getSet(t *tx, args []string) (any, error) { return set(t, []string{args[0], args[1], "GET"}) }

// setNX implements SETNX.
func setNX(t *tx, args []string) (any, error) { return msetNX(t, args) }

// setEx returns the handler for SETEX or PSETEX.
func setEx(name, unit string) func(t *tx, args []string) (any, error) {
	return func(t *tx, args []string) (any, error) {
		ttl, err := parseTTL(name, unit, args[1])
		if err != nil {
			return nil, err
		}
		k, err := t.key(args[0])
		if err != nil {
			return nil, err
		}
		return status("OK"), t.put(args[0], k, value{text: args[2], ttl: ttl})
	}
}

func mset(t *tx, args []string) (any, error) {
	if len(args)%2 != 0 {
		return nil, errArity("mset")
	}
	t.declare(args...)
	for i := 0; i < len(args); i += 2 {
		k, err := t.key(args[i])
		if err != nil {
			return nil, err
		}
		if err := t.put(args[i], k, value{text: args[i+1]}); err != nil {
			return nil, err
		}
	}
	return status("OK"), nil
}

// msetNX implements MSETNX, which sets nothing if any of the keys exists.
func msetNX(t *tx, args []string) (any, error) {
	if len(args)%2 != 0 {
		return nil, errArity("msetnx")
	}
	t.declare(args...)
	for i := 0; i < len(args); i += 2 {
		if k, err := t.key(args[i]); err != nil || k.now.exists {
			return int64(0), err
		}
	}
	_, err := mset(t, args)
	return int64(1), err
}

func del(t *tx, args []string) (any, error) {
	if len(args) == 1 && isMarker(args[0]) && t.undo == nil {
		return t.c.hideMarker(args[0]), nil
	}
	t.declare(args...)
	var n int64
	for _, name := range args {
		k, err := t.key(name)
		if err != nil {
			return nil, err
		}
		if k.now.exists {
			n++
			if err := t.remove(name, k); err != nil {
				return nil, err
			}
		}
	}
	return n, nil
}

func getDel(t *tx, args []string) (any, error) {
	k, err := t.key(args[0])
	switch {
	case err != nil || !k.now.exists:
		return nil, err
	case k.now.hash:
		return nil, errWrongType
	}
	old := k.displayValue()
	return old, t.remove(args[0], k)
}

// deleteIf deletes the key if its value equals text or, if has is false, if it differs.
func (t *tx) deleteIf(name, text string, has bool) (any, error) {
	k, err := t.key(name)
	if err != nil || !k.now.exists || k.hasValue(text) != has {
		return int64(0), err
	}
	if k.now.hash {
		return nil, errWrongType
	}
	return int64(1), t.remove(name, k)
}

func delEx(t *tx, args []string) (any, error) {
	if len(args) == 1 {
		return del(t, args)
	}
	if len(args) != 3 {
		return nil, errSyntax
	}
	switch strings.ToUpper(args[1]) {
	case "IFEQ":
		return t.deleteIf(args[0], args[2], true)
	case "IFNE":
		return t.deleteIf(args[0], args[2], false)
	}
	return nil, errSyntax
}
