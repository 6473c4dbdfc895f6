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
	kind kind // the static type, or unknownKind if it depends on the value
}

// Column types, collation IDs and column flags.
const (
	typeDecimal    = 0
	typeTiny       = 1
	typeShort      = 2
	typeLong       = 3
	typeFloat      = 4
	typeDouble     = 5
	typeNull       = 6
	typeLongLong   = 8
	typeInt24      = 9
	typeYear       = 13
	typeVarChar    = 15
	typeJSON       = 245
	typeNewDecimal = 246
	typeTinyBlob   = 249
	typeMediumBlob = 250
	typeLongBlob   = 251
	typeBlob       = 252
	typeVarString  = 253
	typeString     = 254

	utf8mb4       = 255 // collation utf8mb4_0900_ai_ci
	latin1Swedish = 8
	binaryCharset = 63

	flagUnsigned = 0x20
	flagBinary   = 0x80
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

func (c *client) sendColumn(name string, columnKind kind) {
	payload := appendString(nil, "def")
	// schema, table, original table, name, original name
	for _, s := range []string{"", "", "", name, ""} {
		payload = appendString(payload, c.results.encode(s))
	}

	charset := uint16(binaryCharset)
	length := uint32(21)
	typ := byte(typeLongLong)
	flags := uint16(flagBinary)
	decimals := byte(0)
	switch columnKind {
	case text, date:
		charset = utf8mb4
		length = maxText
		typ = typeVarString
		flags = 0
		decimals = 31
		if c.results == latin1 {
			charset = latin1Swedish
		}
	case octets:
		length = maxText
		typ = typeVarString
		decimals = 31
	case unsigned:
		flags |= flagUnsigned
	case real:
		length = 22
		typ = typeDouble
		decimals = 31
	case decimal:
		length = 40
		typ = typeNewDecimal
		decimals = 10
	case null:
		length = 0
		typ = typeNull
	}

	payload = append(payload, 12) // the length of the remaining fields
	payload = binary.LittleEndian.AppendUint16(payload, charset)
	payload = binary.LittleEndian.AppendUint32(payload, length)
	payload = append(payload, typ)
	payload = binary.LittleEndian.AppendUint16(payload, flags)
	c.packet(append(payload, decimals, 0, 0))
}

// sendResult sends a result set in the text protocol, or in the binary protocol of prepared
// statements.
func (c *client) sendResult(res *result, binaryForm bool) {
	c.sendColumns(res, 0)
	c.sendRows(res, res.rows, binaryForm)
	c.sendEOF(0)
}

func (c *client) sendColumns(res *result, status uint16) {
	c.packet(appendLength(nil, uint64(len(res.columns))))
	for i, col := range res.columns {
		c.sendColumn(col.name, res.kindOf(i))
	}
	c.sendEOF(status)
}

func (c *client) sendRows(res *result, rows [][]value, binaryForm bool) {
	for _, row := range rows {
		if binaryForm {
			c.packet(c.binaryRow(res, row))
			continue
		}

		var payload []byte
		for _, v := range row {
			if v.kind == null {
				payload = append(payload, 0xfb)
			} else {
				payload = appendString(payload, c.encode(v))
			}
		}
		c.packet(payload)
	}
}

// encode formats v in the character set for results.
func (c *client) encode(v value) string {
	if v.kind == octets {
		return v.s
	}
	return c.results.encode(v.String())
}

func (c *client) binaryRow(res *result, row []value) []byte {
	// A row starts with a zero byte and a bitmap of its NULLs, whose first two bits are unused.
	payload := make([]byte, 1+(len(row)+9)/8)
	for i, v := range row {
		switch {
		case v.kind == null:
			payload[1+(i+2)/8] |= 1 << ((i + 2) % 8)
		case res.kindOf(i) == integer || res.kindOf(i) == unsigned:
			payload = binary.LittleEndian.AppendUint64(payload, uint64(v.i))
		case res.kindOf(i) == real:
			payload = binary.LittleEndian.AppendUint64(payload, math.Float64bits(v.real()))
		default:
			payload = appendString(payload, c.encode(v))
		}
	}
	return payload
}
