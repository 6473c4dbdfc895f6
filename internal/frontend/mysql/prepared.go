package mysql

import (
	"encoding/binary"
	"math"
	"strconv"
	"strings"
)

// prepared is a prepared statement.
type prepared struct {
	*statement
	size   int    // length of the SQL text
	types  []byte // two bytes per parameter, from the last execution that sent them
	cursor *result
	left   [][]value // the cursor's remaining rows
	held   int       // their bytes, as counted in the connection's resultBytes
}

// prepare handles COM_STMT_PREPARE.
func (c *client) prepare(s string) error {
	size := len(s)
	for _, st := range c.prepared {
		size += st.size
	}
	if len(c.prepared) >= maxPrepared || size > maxPreparedAll {
		return newError(1461, "42000", "Can't keep more than %d prepared statements on one connection, or more than %d MiB of their text.",
			maxPrepared, maxPreparedAll>>20)
	}
	st, err := parse(s, c.dialect)
	if err != nil {
		return err
	}
	c.lastPrepared++
	c.prepared[c.lastPrepared] = &prepared{statement: st, size: len(s)}
	b := binary.LittleEndian.AppendUint32([]byte{0}, c.lastPrepared)
	b = binary.LittleEndian.AppendUint16(b, uint16(len(st.columns)))
	b = binary.LittleEndian.AppendUint16(b, uint16(st.parameters))
	c.packet(append(b, 0, 0, 0))
	if st.parameters > 0 {
		for range st.parameters {
			c.sendColumn("?", text)
		}
		c.sendEOF(0)
	}
	if len(st.columns) > 0 {
		for _, col := range st.columns {
			k := col.kind
			if k == null {
				k = text
			}
			c.sendColumn(col.name, k)
		}
		c.sendEOF(0)
	}
	return nil
}

// execute handles COM_STMT_EXECUTE.
func (c *client) execute(b []byte) error {
	f := &decoder{b: b}
	st := c.prepared[f.uint32()]
	if st == nil {
		return newError(1243, "HY000", "Unknown prepared statement handler given to EXECUTE")
	}
	wantsCursor := f.byte()&1 == 1
	f.take(4) // the iteration count, which is always 1
	var err error
	if c.parameters, err = st.read(f, c.dialect.client); err != nil {
		return err
	}
	c.dropRows(st)
	return c.run(st.statement, func(r *result) {
		if !wantsCursor {
			c.sendResult(r, true)
			return
		}
		st.cursor, st.left, st.held = r, r.rows, r.size()
		c.resultBytes += st.held
		c.sendColumns(r, statusCursor)
	})
}

// fetch handles COM_STMT_FETCH. It sends up to limit rows from a cursor.
func (c *client) fetch(id, limit uint32) error {
	st := c.prepared[id]
	if st == nil || st.cursor == nil {
		return newError(1421, "HY000", "The statement (%d) has no open cursor.", id)
	}
	status, n := uint16(statusLastRow), len(st.left)
	if uint64(limit) <= uint64(n) {
		status, n = statusCursor, int(limit)
	}
	c.sendRows(st.cursor, st.left[:n], true)
	if st.left = st.left[n:]; len(st.left) == 0 {
		c.dropRows(st)
	}
	c.sendEOF(status)
	return nil
}

// closePrepared handles COM_STMT_CLOSE.
func (c *client) closePrepared(id uint32) {
	if st := c.prepared[id]; st != nil {
		c.dropRows(st)
		delete(c.prepared, id)
	}
}

// dropRows leaves the statement's cursor, if it has one, at its end.
func (c *client) dropRows(st *prepared) {
	if st.cursor != nil {
		c.resultBytes -= st.held
		st.cursor, st.left, st.held = &result{}, nil, 0
	}
}

// read decodes the parameter values of an execution.
func (st *prepared) read(f *decoder, from charset) ([]value, error) {
	n := st.parameters
	if n == 0 {
		return nil, nil
	}
	nulls := f.take(uint64(n+7) / 8)
	if len(nulls) < (n+7)/8 {
		return nil, errMalformed
	}
	if f.byte() == 1 {
		st.types = append([]byte(nil), f.take(uint64(2*n))...)
	}
	if f.short || len(st.types) < 2*n {
		return nil, errMalformed
	}
	v := make([]value, n)
	for i := range v {
		if nulls[i/8]>>(i%8)&1 == 1 {
			continue
		}
		var err error
		if v[i], err = f.parameter(st.types[2*i], st.types[2*i+1]&0x80 != 0, from); err != nil {
			return nil, err
		}
	}
	return v, nil
}

var errMalformed = newError(1835, "HY000", "Malformed communication packet.")

// parameter decodes one value of protocol type typ. Strings are in the character set from.
func (f *decoder) parameter(typ byte, isUnsigned bool, from charset) (v value, err error) {
	switch typ {
	case typeNull:
	case 1, 2, 3, 8, 9, 13: // integer types
		size := map[byte]int{1: 1, 2: 2, 13: 2, 3: 4, 9: 4, 8: 8}[typ]
		var wide [8]byte
		copy(wide[:], f.take(uint64(size)))
		shift := 64 - 8*size
		u := binary.LittleEndian.Uint64(wide[:])
		v = intValue(int64(u<<shift) >> shift)
		if isUnsigned {
			v = uintValue(u)
		}
	case 4:
		single := math.Float32frombits(f.uint32())
		v = floatValue(float64(single))
		// MySQL and MariaDB widen a FLOAT, which can add digits that the application never wrote.
		if v.String() != strconv.FormatFloat(float64(single), 'f', -1, 32) {
			return v, unsupported("inexact FLOAT parameters")
		}
	case 5:
		v = floatValue(math.Float64frombits(binary.LittleEndian.Uint64(f.take(8))))
	case 0, typeNewDecimal:
		s := string(f.take(f.length()))
		digits, negative := strings.CutPrefix(s, "-")
		var ok bool
		if v, ok, err = parseNumber(digits); !ok {
			return v, newError(1366, "HY000", "Incorrect decimal value: %s", quote(s))
		}
		if negative && err == nil {
			v, err = negate(v)
		}
	case typeVarString, 15, 245, 254:
		v, err = from.decodeValue(string(f.take(f.length())))
	case 249, 250, 251, 252:
		v = value{kind: octets, s: string(f.take(f.length()))}
	default:
		return v, unsupported("parameters of other types than numbers and strings")
	}
	if f.short {
		return v, errMalformed
	}
	return v, err
}
