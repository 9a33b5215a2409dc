package pg

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
)

// This file adds rows to a table in the binary format of COPY
// (https://www.postgresql.org/docs/current/sql-copy.html). The server stores rows while the next ones are computed.
//
// CopyFrom of pgx looks up an encoder for each value, which took a tenth of the CPU time of the role project. It also
// computes the rows in another goroutine, where a panic of the application's code would end the process.

const (
	// copyHeader consists of the signature, the flags, and the length of the header's extension.
	copyHeader  = "PGCOPY\n\xff\r\n\x00" + "\x00\x00\x00\x00" + "\x00\x00\x00\x00"
	copyTrailer = "\xff\xff"
	// nullLength is the length of NULL, -1.
	nullLength = math.MaxUint32
	// postgresEpoch is the start of the year 2000, in microseconds since 1970.
	postgresEpoch = 946_684_800_000_000
	// chunkBytes is the size of the parts in which rows are sent.
	chunkBytes   = 60 << 10
	jsonbVersion = 1
)

// CopyWriter encodes the rows of one statement.
type CopyWriter struct {
	to     io.Writer
	buffer []byte
}

// Copy adds the rows that write passes to the CopyWriter. The names of the table and its columns must be valid SQL.
// write must not use the transaction. If it fails or panics, the statement fails, too, and Copy returns the error of
// write.
func Copy(ctx context.Context, tx pgx.Tx, table string, columns []string, write func(*CopyWriter) error) error {
	statement := fmt.Sprintf("COPY %s (%s) FROM STDIN (FORMAT binary)", table, strings.Join(columns, ", "))
	reader, writer := io.Pipe()
	var sending sync.WaitGroup
	var sendErr error
	sending.Go(func() {
		_, sendErr = tx.Conn().PgConn().CopyFrom(ctx, reader, statement)
		reader.CloseWithError(sendErr) // the next write returns this error
	})
	defer sending.Wait()
	defer writer.CloseWithError(io.ErrUnexpectedEOF) // has no effect after Close

	rows := &CopyWriter{to: writer, buffer: []byte(copyHeader)}
	if err := write(rows); err != nil {
		return err
	}

	if _, err := writer.Write(append(rows.buffer, copyTrailer...)); err != nil {
		return err
	}

	_ = writer.Close() // never fails
	sending.Wait()
	return sendErr
}

// Row adds a row. Each value must be nil, or have exactly the type of its column: bool, int16, int32, int64, string,
// []string (text[]), time.Time (timestamptz), Numeric or json.RawMessage (jsonb). A []byte is a bytea, or any other
// value in its binary format. Row panics for other types.
func (w *CopyWriter) Row(values ...any) error {
	w.buffer = binary.BigEndian.AppendUint16(w.buffer, uint16(len(values)))
	for _, value := range values {
		w.buffer = appendField(w.buffer, value)
	}

	if len(w.buffer) < chunkBytes {
		return nil
	}

	_, err := w.to.Write(w.buffer)
	w.buffer = w.buffer[:0]
	return err
}

// appendField appends a value with its length.
func appendField(data []byte, value any) []byte {
	lengthAt := len(data)
	data = binary.BigEndian.AppendUint32(data, nullLength)
	if value == nil {
		return data
	}

	valueAt := len(data)
	data = appendValue(data, value)
	binary.BigEndian.PutUint32(data[lengthAt:], uint32(len(data)-valueAt))
	return data
}

// appendValue appends a value that is not NULL.
func appendValue(data []byte, value any) []byte {
	switch v := value.(type) {
	case string:
		return append(data, v...)
	case []byte:
		return append(data, v...)
	case json.RawMessage:
		return append(append(data, jsonbVersion), v...)
	case []string:
		return appendTextArray(data, v)
	case Numeric:
		return v.appendBinary(data)
	case int16:
		return binary.BigEndian.AppendUint16(data, uint16(v))
	case int32:
		return binary.BigEndian.AppendUint32(data, uint32(v))
	case int64:
		return binary.BigEndian.AppendUint64(data, uint64(v))
	case time.Time:
		return binary.BigEndian.AppendUint64(data, uint64(v.UnixMicro()-postgresEpoch))
	case bool:
		if v {
			return append(data, 1)
		}

		return append(data, 0)
	default:
		panic(fmt.Sprintf("pg: COPY cannot encode a %T", value))
	}
}

func appendTextArray(data []byte, texts []string) []byte {
	const dimensions, hasNulls, lowerBound = 1, 0, 1
	for _, number := range [...]uint32{dimensions, hasNulls, pgtype.TextOID, uint32(len(texts)), lowerBound} {
		data = binary.BigEndian.AppendUint32(data, number)
	}

	for _, text := range texts {
		data = appendField(data, text)
	}

	return data
}
