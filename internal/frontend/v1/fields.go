package v1

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

type field[T any] = httpserver.Field[T]

// The readers in this file decode the values of JSON fields. Their errors never repeat a string
// value, because it may be a lock key.

var (
	errString   = errors.New("must be a string")
	errKey      = errors.New("must be 32 characters from 0-9, A-Z and a-z")
	errSeconds  = errors.New("must be a number of seconds")
	errTooLong  = errors.New("must be at most " + strconv.Itoa(service.MaxSeconds) + " seconds")
	errPositive = errors.New("must be greater than 0")
	errNegative = errors.New("must not be negative")
	errMode     = errors.New(`must be "exclusive" or "shared"`)
)

func readString(v jsontext.Value) (string, error) {
	if v.Kind() != '"' {
		return "", errString
	}
	return httpserver.Unquote(v), nil
}

// readKey reads a lock key or a session ID.
func readKey(v jsontext.Value) (string, error) {
	s, err := readString(v)
	if err != nil {
		return "", err
	}
	if _, ok := locktable.ParseKey(s); !ok {
		return "", errKey
	}
	return s, nil
}

// readSeconds reads a number of seconds whose magnitude is at most service.MaxSeconds.
func readSeconds(v jsontext.Value) (time.Duration, error) {
	if v.Kind() != '0' {
		return 0, errSeconds
	}
	f, err := strconv.ParseFloat(string(v), 64)
	if err != nil || math.Abs(f) > service.MaxSeconds {
		return 0, errTooLong
	}
	d := time.Duration(math.Round(f * float64(time.Second)))
	switch {
	case f > 0:
		return max(d, service.MinTTL), nil
	case f < 0:
		return min(d, -1), nil
	}
	return 0, nil
}

func readTTL(v jsontext.Value) (time.Duration, error) {
	d, err := readSeconds(v)
	if err == nil && d <= 0 {
		err = errPositive
	}
	return d, err
}

func readDelay(v jsontext.Value) (time.Duration, error) {
	d, err := readSeconds(v)
	if err == nil && d < 0 {
		err = errNegative
	}
	return d, err
}

var errHeadStart = errors.New("must be at most " + service.SecondsText(locktable.MaxHeadStart) + " seconds")

// readHeadStart is like readDelay, but its error names the maximum that the lock table enforces.
func readHeadStart(v jsontext.Value) (time.Duration, error) {
	d, err := readDelay(v)
	if errors.Is(err, errTooLong) {
		err = errHeadStart
	}
	return d, err
}

// readUint32 reads a whole number that is at least least.
func readUint32(v jsontext.Value, least uint32) (uint32, error) {
	n, err := strconv.ParseUint(string(v), 10, 32)
	switch {
	case errors.Is(err, strconv.ErrRange):
		return 0, fmt.Errorf("is %s, but the maximum is %d", httpserver.Truncate(string(v)), uint32(math.MaxUint32))
	case err != nil || uint32(n) < least:
		return 0, fmt.Errorf("must be a whole number, %d or more", least)
	}
	return uint32(n), nil
}

func readCount(v jsontext.Value) (uint32, error) { return readUint32(v, 1) }

// readPermits reads a number of permits. If the number fits in a command, the lock table checks it
// against the maximum for the type of lock.
func readPermits(v jsontext.Value, least uint32) (uint32, error) {
	n, err := readUint32(v, least)
	if err != nil && service.Digits(string(v)) && string(v) != "0" {
		err = fmt.Errorf("is %s, but even a rate limit can have at most %d permits", httpserver.Truncate(string(v)), locktable.MaxRate)
	}
	return n, err
}

func readSlots(v jsontext.Value) (uint32, error) { return readPermits(v, 1) }

// optional wraps a reader for a field whose absence differs from its zero value.
func optional[V any](read func(jsontext.Value) (V, error)) func(jsontext.Value) (*V, error) {
	return func(v jsontext.Value) (*V, error) {
		x, err := read(v)
		return &x, err
	}
}

// readPer reads the window of a rate limit.
func readPer(v jsontext.Value) (int64, error) {
	d, err := readTTL(v)
	return int64(d), err
}

func readMode(v jsontext.Value) (locktable.Mode, error) {
	s, err := readString(v)
	if err != nil {
		return 0, err
	}
	switch s {
	case "exclusive":
		return locktable.Exclusive, nil
	case "shared":
		return locktable.Shared, nil
	}
	return 0, errMode
}

// bind returns a field that decodes its value with read and stores it where place points.
func bind[T, V any](name string, read func(jsontext.Value) (V, error), place func(*T) *V) field[T] {
	return field[T]{Name: name, Read: func(into *T, v jsontext.Value) error {
		x, err := read(v)
		if err == nil {
			*place(into) = x
		}
		return err
	}}
}

// embed turns the fields of Part into fields of a struct that contains a Part.
func embed[T, Part any](fields []field[Part], part func(*T) *Part) []field[T] {
	out := make([]field[T], len(fields))
	for i, f := range fields {
		out[i] = field[T]{Name: f.Name, Read: func(into *T, v jsontext.Value) error { return f.Read(part(into), v) }}
	}
	return out
}

// errMissing reports that a required field is absent. purpose says what the field is for.
func errMissing(name, purpose string) error {
	return apierr.InvalidField(name, fmt.Sprintf("The field %q is required: %s.", name, purpose))
}

// errRequires reports that a field is set without another field that it depends on.
func errRequires(name, required string) error {
	return apierr.InvalidField(name, fmt.Sprintf("The field %q can only be used together with %q.", name, required))
}

// errExclusive reports that two mutually exclusive fields are set.
func errExclusive(first, second string) error {
	return apierr.InvalidField(second, fmt.Sprintf("The fields %q and %q are mutually exclusive. Send only one of them.", first, second))
}

// readList reads an array of 1 to most elements. It returns wrong if v is not an array.
func readList[T any](v jsontext.Value, wrong error, most int, readOne func(jsontext.Value) (T, error)) ([]T, error) {
	dec := jsontext.NewDecoder(bytes.NewReader(v))
	if t, err := dec.ReadToken(); err != nil || t.Kind() != '[' {
		return nil, wrong
	}
	var out []T
	for dec.PeekKind() != ']' {
		e, err := dec.ReadValue()
		if err != nil {
			return nil, wrong
		}
		x, err := readOne(e)
		if err != nil {
			return nil, errors.New("is invalid at element " + strconv.Itoa(len(out)+1) + ": " + err.Error())
		}
		if out = append(out, x); len(out) > most {
			return nil, errors.New("must have at most " + strconv.Itoa(most) + " elements")
		}
	}
	if len(out) == 0 {
		return nil, errors.New("must have at least one element")
	}
	return out, nil
}

// readObject reads an array element that is an object. Its error is a clause.
func readObject[T any](v jsontext.Value, into *T, fields []field[T]) error {
	if err := httpserver.DecodeObject(jsontext.NewDecoder(bytes.NewReader(v)), into, fields); err != nil {
		return asClause(err)
	}
	return nil
}

// asClause turns an API error into a clause that can be embedded in another message.
func asClause(err error) error {
	detail := apierr.From(err).Detail
	return errors.New(strings.ToLower(detail[:1]) + strings.TrimRight(detail[1:], ".?"))
}
