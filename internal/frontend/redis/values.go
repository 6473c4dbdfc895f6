package redis

import (
	"errors"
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

func get(t *tx, w []string) (any, error) {
	k, err := t.key(w[0])
	if err != nil || !k.now.exists {
		return nil, err
	}
	return k.shown(), nil
}

func mget(t *tx, w []string) (any, error) {
	values := make([]any, len(w))
	for i, name := range w {
		k, err := t.key(name)
		if err != nil {
			return nil, err
		}
		if k.now.exists && !k.now.hash {
			values[i] = k.shown()
		}
	}
	return values, nil
}

func getRange(t *tx, w []string) (any, error) {
	from, err := whole(w[1])
	to, err2 := whole(w[2])
	if err = errors.Join(err, err2); err != nil {
		return nil, errNumber
	}
	k, err := t.key(w[0])
	if err != nil {
		return nil, err
	}
	s := k.shown()
	if from < 0 {
		from += int64(len(s))
	}
	if to < 0 {
		to += int64(len(s))
	}
	from, to = max(0, from), min(to, int64(len(s))-1)
	if from > to {
		return "", nil
	}
	return s[from : to+1], nil
}

func exists(t *tx, w []string) (any, error) {
	var n int64
	for _, name := range w {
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

// options are those of SET.
type options struct {
	nx, xx, get, keep bool
	equal             *string
	left              time.Duration
}

func (o *options) read(w []string) error {
	for len(w) > 0 {
		word := strings.ToUpper(w[0])
		w = w[1:]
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
			if len(w) == 0 {
				return errSyntax
			}
			o.equal, w = &w[0], w[1:]
		case "EX", "PX", "EXAT", "PXAT":
			if len(w) == 0 || o.left != 0 {
				return errSyntax
			}
			var err error
			if o.left, err = lifetime("set", word, w[0]); err != nil {
				return err
			}
			w = w[1:]
		default:
			return errSyntax
		}
	}
	if o.nx && (o.xx || o.equal != nil) || o.keep && o.left != 0 {
		return errSyntax
	}
	return nil
}

func set(t *tx, w []string) (any, error) {
	var o options
	if err := o.read(w[2:]); err != nil {
		return nil, err
	}
	k, err := t.key(w[0])
	if err != nil {
		return nil, err
	}
	var old any
	if o.get && k.now.exists {
		old = k.shown()
	}
	if o.nx && k.now.exists || o.xx && !k.now.exists || o.equal != nil && !k.proves(*o.equal) {
		return old, nil
	}
	if o.keep {
		o.left = k.now.left
	}
	if err := t.put(w[0], k, value{text: w[1], left: o.left}); err != nil || o.get {
		return old, err
	}
	return status("OK"), nil
}

func getSet(t *tx, w []string) (any, error) { return set(t, []string{w[0], w[1], "GET"}) }

// setNX is SETNX.
func setNX(t *tx, w []string) (any, error) { return msetNX(t, w) }

// setFor is SET with a lifetime before the value.
func setFor(name, unit string) func(t *tx, w []string) (any, error) {
	return func(t *tx, w []string) (any, error) {
		left, err := lifetime(name, unit, w[1])
		if err != nil {
			return nil, err
		}
		k, err := t.key(w[0])
		if err != nil {
			return nil, err
		}
		return status("OK"), t.put(w[0], k, value{text: w[2], left: left})
	}
}

func mset(t *tx, w []string) (any, error) {
	if len(w)%2 != 0 {
		return nil, errArity("mset")
	}
	for i := 0; i < len(w); i += 2 {
		k, err := t.key(w[i])
		if err != nil {
			return nil, err
		}
		if err := t.put(w[i], k, value{text: w[i+1]}); err != nil {
			return nil, err
		}
	}
	return status("OK"), nil
}

// msetNX sets all keys, or none if one of them is there.
func msetNX(t *tx, w []string) (any, error) {
	if len(w)%2 != 0 {
		return nil, errArity("msetnx")
	}
	for i := 0; i < len(w); i += 2 {
		if k, err := t.key(w[i]); err != nil || k.now.exists {
			return int64(0), err
		}
	}
	_, err := mset(t, w)
	return int64(1), err
}

func del(t *tx, w []string) (any, error) {
	var n int64
	for _, name := range w {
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

func getDel(t *tx, w []string) (any, error) {
	old, err := get(t, w)
	if err != nil {
		return nil, err
	}
	_, err = del(t, w)
	return old, err
}

// deleteIf is DEL, if the key has (or, without has, does not have) the value text.
func (t *tx) deleteIf(name, text string, has bool) (any, error) {
	k, err := t.key(name)
	if err != nil || !k.now.exists || k.proves(text) != has {
		return int64(0), err
	}
	return int64(1), t.remove(name, k)
}

func delEx(t *tx, w []string) (any, error) {
	if len(w) == 1 {
		return del(t, w)
	}
	if len(w) != 3 {
		return nil, errSyntax
	}
	switch strings.ToUpper(w[1]) {
	case "IFEQ":
		return t.deleteIf(w[0], w[2], true)
	case "IFNE":
		return t.deleteIf(w[0], w[2], false)
	}
	return nil, errSyntax
}
