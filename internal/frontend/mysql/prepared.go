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
func (c *client) prepare(sql string) error {
	totalSize := len(sql)
	for _, stmt := range c.prepared {
		totalSize += stmt.size
	}
	if len(c.prepared) >= maxPrepared || totalSize > maxPreparedAll {
		return newError(1461, "42000",
			"Can't keep more than %d prepared statements on one connection, or more than %d MiB of their text.",
			maxPrepared, maxPreparedAll>>20)
	}

	stmt, err := parse(sql, c.dialect)
	if err != nil {
		return err
	}
	c.lastPrepared++
	c.prepared[c.lastPrepared] = &prepared{statement: stmt, size: len(sql)}

	header := binary.LittleEndian.AppendUint32([]byte{0}, c.lastPrepared)
	header = binary.LittleEndian.AppendUint16(header, uint16(len(stmt.columns)))
	header = binary.LittleEndian.AppendUint16(header, uint16(stmt.parameters))
	c.packet(append(header, 0, 0, 0))

	if stmt.parameters > 0 {
		for range stmt.parameters {
			c.sendColumn("?", text)
		}
		c.sendEOF(0)
	}
	if len(stmt.columns) > 0 {
		for _, col := range stmt.columns {
			columnKind := col.kind
			if columnKind == unknownKind {
				columnKind = text
			}
			c.sendColumn(col.name, columnKind)
		}
		c.sendEOF(0)
	}
	return nil
}

// execute handles COM_STMT_EXECUTE.
func (c *client) execute(payload []byte) error {
	fields := &decoder{b: payload}
	stmt := c.prepared[fields.uint32()]
	if stmt == nil {
		return newError(1243, "HY000", "Unknown prepared statement handler given to EXECUTE")
	}

	wantsCursor := fields.byte()&1 == 1
	fields.take(4) // the iteration count, which is always 1
	var err error
	if c.parameters, err = stmt.read(fields, c.dialect.client); err != nil {
		return err
	}

	c.dropRows(stmt)
	return c.run(stmt.statement, func(res *result) {
		if !wantsCursor {
			c.sendResult(res, true)
			return
		}
		stmt.cursor = res
		stmt.left = res.rows
		stmt.held = res.size()
		c.resultBytes += stmt.held
		c.sendColumns(res, statusCursor)
	})
}

// fetch handles COM_STMT_FETCH. It sends up to limit rows from a cursor.
func (c *client) fetch(id, limit uint32) error {
	stmt := c.prepared[id]
	if stmt == nil || stmt.cursor == nil {
		return newError(1421, "HY000", "The statement (%d) has no open cursor.", id)
	}

	status := uint16(statusLastRow)
	numRows := len(stmt.left)
	if uint64(limit) <= uint64(numRows) {
		status = statusCursor
		numRows = int(limit)
	}

	c.sendRows(stmt.cursor, stmt.left[:numRows], true)
	stmt.left = stmt.left[numRows:]
	if len(stmt.left) == 0 {
		c.dropRows(stmt)
	}
	c.sendEOF(status)
	return nil
}

// closePrepared handles COM_STMT_CLOSE.
func (c *client) closePrepared(id uint32) {
	if stmt := c.prepared[id]; stmt != nil {
		c.dropRows(stmt)
		delete(c.prepared, id)
	}
}

// dropRows leaves the statement's cursor, if it has one, at its end.
func (c *client) dropRows(stmt *prepared) {
	if stmt.cursor != nil {
		c.resultBytes -= stmt.held
		stmt.cursor = &result{}
		stmt.left = nil
		stmt.held = 0
	}
}

// read decodes the parameter values of an execution.
func (st *prepared) read(fields *decoder, from charset) ([]value, error) {
	count := st.parameters
	if count == 0 {
		return nil, nil
	}

	nullBitmap := fields.take(uint64(count+7) / 8)
	if len(nullBitmap) < (count+7)/8 {
		return nil, errMalformed
	}

	// The flag says whether types follow. If not, those of the previous execution apply.
	if fields.byte() == 1 {
		st.types = append([]byte(nil), fields.take(uint64(2*count))...)
	}
	if fields.short || len(st.types) < 2*count {
		return nil, errMalformed
	}

	values := make([]value, count)
	for i := range values {
		if nullBitmap[i/8]>>(i%8)&1 == 1 {
			continue
		}
		var err error
		if values[i], err = fields.parameter(st.types[2*i], st.types[2*i+1]&0x80 != 0, from); err != nil {
			return nil, err
		}
	}
	return values, nil
}

var errMalformed = newError(1835, "HY000", "Malformed communication packet.")

// parameter decodes one value of protocol type typ. Strings are in the character set from.
func (f *decoder) parameter(typ byte, isUnsigned bool, from charset) (v value, err error) {
	switch typ {
	case typeNull:
	case typeTiny, typeShort, typeYear, typeInt24, typeLong, typeLongLong:
		size := map[byte]int{typeTiny: 1, typeShort: 2, typeYear: 2, typeInt24: 4, typeLong: 4, typeLongLong: 8}[typ]
		var wide [8]byte
		copy(wide[:], f.take(uint64(size)))
		shift := 64 - 8*size
		raw := binary.LittleEndian.Uint64(wide[:])
		v = intValue(int64(raw<<shift) >> shift) // extends the sign
		if isUnsigned {
			v = uintValue(raw)
		}
	case typeFloat:
		single := math.Float32frombits(f.uint32())
		v = floatValue(float64(single))
		// MySQL and MariaDB widen a FLOAT, which can add digits that the application never wrote.
		if v.String() != strconv.FormatFloat(float64(single), 'f', -1, 32) {
			return v, unsupported("inexact FLOAT parameters")
		}
	case typeDouble:
		v = floatValue(math.Float64frombits(binary.LittleEndian.Uint64(f.take(8))))
	case typeDecimal, typeNewDecimal:
		number := string(f.take(f.length()))
		digits, negative := strings.CutPrefix(number, "-")
		var ok bool
		if v, ok, err = parseNumber(digits); !ok {
			return v, newError(1366, "HY000", "Incorrect decimal value: %s", quote(number))
		}
		if negative && err == nil {
			v, err = negate(v)
		}
	case typeVarString, typeVarChar, typeJSON, typeString:
		v, err = from.decodeValue(string(f.take(f.length())))
	case typeTinyBlob, typeMediumBlob, typeLongBlob, typeBlob:
		v = value{kind: octets, s: string(f.take(f.length()))}
	default:
		return v, unsupported("parameters of other types than numbers and strings")
	}

	if f.short {
		return v, errMalformed
	}
	return v, err
}
