package mysql

import (
	"encoding/binary"
	"math"
)

// A result is a result set.
type result struct {
	columns []column
	rows    [][]value
}

type column struct {
	name string
	kind kind // the static type, or null if it depends on the value
}

// Column types, collation IDs and column flags.
const (
	typeDouble     = 5
	typeNull       = 6
	typeLongLong   = 8
	typeNewDecimal = 246
	typeVarString  = 253

	utf8mb4       = 255 // collation utf8mb4_0900_ai_ci
	latin1Swedish = 8
	binaryCharset = 63

	flagUnsigned, flagBinary = 0x20, 0x80
)

func (r *result) kindOf(i int) kind {
	if len(r.rows) > 0 && r.rows[0][i].kind != null {
		return r.rows[0][i].kind
	}
	return r.columns[i].kind
}

// size returns the bytes in the result's strings.
func (r *result) size() (n int) {
	for _, row := range r.rows {
		for _, v := range row {
			n += len(v.s)
		}
	}
	return n
}

func (c *client) sendColumn(name string, k kind) {
	b := appendString(nil, "def")
	// schema, table, original table, name, original name
	for _, s := range []string{"", "", "", name, ""} {
		b = appendString(b, c.results.encode(s))
	}
	charset, length, typ, flags, decimals := uint16(binaryCharset), uint32(21), byte(typeLongLong), uint16(flagBinary), byte(0)
	switch k {
	case text, date:
		charset, length, typ, flags, decimals = utf8mb4, maxText, typeVarString, 0, 31
		if c.results == latin1 {
			charset = latin1Swedish
		}
	case octets:
		length, typ, decimals = maxText, typeVarString, 31
	case unsigned:
		flags |= flagUnsigned
	case real:
		length, typ, decimals = 22, typeDouble, 31
	case decimal:
		length, typ, decimals = 40, typeNewDecimal, 10
	case null:
		length, typ = 0, typeNull
	}
	b = append(b, 12)
	b = binary.LittleEndian.AppendUint16(b, charset)
	b = binary.LittleEndian.AppendUint32(b, length)
	b = append(b, typ)
	b = binary.LittleEndian.AppendUint16(b, flags)
	c.packet(append(b, decimals, 0, 0))
}

// sendResult sends a result set in the text protocol, or in the binary protocol of prepared
// statements.
func (c *client) sendResult(r *result, binaryForm bool) {
	c.sendColumns(r, 0)
	c.sendRows(r, r.rows, binaryForm)
	c.sendEOF(0)
}

func (c *client) sendColumns(r *result, status uint16) {
	c.packet(appendLength(nil, uint64(len(r.columns))))
	for i, col := range r.columns {
		c.sendColumn(col.name, r.kindOf(i))
	}
	c.sendEOF(status)
}

func (c *client) sendRows(r *result, rows [][]value, binaryForm bool) {
	for _, row := range rows {
		if binaryForm {
			c.packet(c.binaryRow(r, row))
			continue
		}
		var b []byte
		for _, v := range row {
			if v.kind == null {
				b = append(b, 0xfb)
			} else {
				b = appendString(b, c.encode(v))
			}
		}
		c.packet(b)
	}
}

// encode formats v in the character set for results.
func (c *client) encode(v value) string {
	if v.kind == octets {
		return v.s
	}
	return c.results.encode(v.String())
}

func (c *client) binaryRow(r *result, row []value) []byte {
	b := make([]byte, 1+(len(row)+9)/8)
	for i, v := range row {
		switch {
		case v.kind == null:
			b[1+(i+2)/8] |= 1 << ((i + 2) % 8)
		case r.kindOf(i) == integer || r.kindOf(i) == unsigned:
			b = binary.LittleEndian.AppendUint64(b, uint64(v.i))
		case r.kindOf(i) == real:
			b = binary.LittleEndian.AppendUint64(b, math.Float64bits(v.real()))
		default:
			b = appendString(b, c.encode(v))
		}
	}
	return b
}
