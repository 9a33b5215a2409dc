package commandbatch

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// stubHeaders limits the headers that a stub keeps, and stubField the bytes of each key and value. Both exceed what
	// a valid command needs, so a field that has been cut stays invalid.
	stubHeaders, stubField = 100, 8 << 10
	// streamBuffer is the size of the buffer for a stream, in bytes.
	streamBuffer = 64 << 10
)

var (
	errLargeBatch = errors.New("the batch is too large")
	errDamaged    = errors.New("a record is damaged")
)

// output contains encoded records.
type output struct {
	records []byte
	size    Size
}

// add appends an encoded record.
func (o *output) add(record []byte) {
	o.records = append(o.records, record...)
	o.size.Bytes += len(record)
	o.size.Records++
	o.size.Headers += Measure(record).Headers
}

// replaceLargeRecords returns a batch with stubs in place of the records that exceed a limit. It fails with
// errLargeBatch if the result exceeds the limits of a batch.
func (d Decompressor) replaceLargeRecords(stream io.Reader) (out output, _ error) {
	var record []byte
	err := eachRecord(stream, func(in *bufio.Reader, size int) (err error) {
		if record, err = d.recordOrStub(record[:0], in, size); err != nil {
			return err
		}

		out.add(record)
		if !d.allows(out.size) {
			return errLargeBatch
		}

		return nil
	})
	return out, err
}

// recordOrStub reads a record of the given size, and returns it or its stub. It may use the memory of buf.
func (d Decompressor) recordOrStub(buf []byte, in *bufio.Reader, size int) ([]byte, error) {
	if size > d.maxRecord {
		reason := fmt.Sprintf("the record has %d bytes, which is far more than a command may have", size)
		return readStub(in, size, reason)
	}

	buf = kbin.AppendVarint(buf, int32(size))
	start := len(buf)
	buf = slices.Grow(buf, size)[:start+size]
	if _, err := io.ReadFull(in, buf[start:]); err != nil {
		return nil, err
	}

	if headers := Measure(buf).Headers; headers > MaxHeaders {
		return readStub(bufio.NewReader(bytes.NewReader(buf[start:])), size, TooManyHeaders(headers))
	}

	return buf, nil
}

// TooManyHeaders returns the reason why a command with more than MaxHeaders is refused.
func TooManyHeaders(count int) string {
	return fmt.Sprintf("the record has %d headers; at most %d are allowed", count, MaxHeaders)
}

// replaceAllRecords returns a stub for each record of a batch. If even the stubs exceed the limits, it returns only the
// last one, which moves the readers past the batch.
func (d Decompressor) replaceAllRecords(stream io.Reader) (output, error) {
	reason := fmt.Sprintf("its batch has more than %d records, or more than %d MiB when it is decoded, so no command "+
		"of the batch is executed; send smaller batches", maxRecords, d.maxBatch>>20)
	var all output
	var last []byte
	err := eachRecord(stream, func(in *bufio.Reader, size int) (err error) {
		isKept := d.allows(all.size)
		if !isKept && hasMoreThan(in, size) {
			_, err := in.Discard(size)
			return err
		}

		if last, err = readStub(in, size, reason); err == nil && isKept {
			all.add(last)
		}

		return err
	})
	if !d.allows(all.size) {
		all = output{}
		all.add(last)
	}

	return all, err
}

// hasMoreThan reports whether a stream is known to have more than n further bytes.
func hasMoreThan(in *bufio.Reader, n int) bool {
	_, err := in.Peek(n + 1)
	return err == nil
}

// eachRecord calls read at the beginning of each record, after its size. read must consume exactly that size.
func eachRecord(stream io.Reader, read func(in *bufio.Reader, size int) error) error {
	in := bufio.NewReaderSize(stream, streamBuffer)
	for {
		size, err := binary.ReadVarint(in)
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case size < 0 || size != int64(int32(size)):
			return errDamaged
		}

		if err := read(in, int(size)); err != nil {
			return err
		}
	}
}

// readStub reads a record of the given size, and returns its encoded stub.
func readStub(in *bufio.Reader, size int, reason string) ([]byte, error) {
	fields := fieldReader{in: in, left: size}
	fields.skip(1) // attributes
	stub := kmsg.Record{Value: []byte{}, Headers: []kmsg.Header{{Key: RefusalHeader, Value: []byte(reason)}}}
	stub.TimestampDelta64 = fields.number()
	stub.OffsetDelta = int32(fields.number())
	stub.Key = fields.bytes(stubField)
	fields.bytes(0) // value
	for range min(fields.number(), stubHeaders) {
		key := string(fields.bytes(stubField))
		stub.Headers = append(stub.Headers, kmsg.Header{Key: key, Value: fields.bytes(stubField)})
	}

	fields.skip(fields.left)
	stub.Length = int32(len(stub.AppendTo(nil)) - 1) // without the one byte of the length 0
	return stub.AppendTo(nil), fields.err
}

// fieldReader reads the fields of one record from a stream. After an error, it reads nothing.
type fieldReader struct {
	in *bufio.Reader
	// left is the number of the record's bytes that have not been read.
	left int
	err  error
}

// ReadByte implements io.ByteReader.
func (r *fieldReader) ReadByte() (byte, error) {
	if r.left == 0 {
		return 0, errDamaged
	}

	r.left--
	return r.in.ReadByte()
}

func (r *fieldReader) number() (n int64) {
	if r.err == nil {
		n, r.err = binary.ReadVarint(r)
	}

	return n
}

// bytes reads a field with a length, and returns at most its first limit bytes.
func (r *fieldReader) bytes(limit int) []byte {
	size := int(r.number())
	if size < 0 || r.err != nil {
		return nil
	}

	kept := make([]byte, min(size, limit, r.left))
	_, r.err = io.ReadFull(r.in, kept)
	r.left -= len(kept)
	r.skip(size - len(kept))
	return kept
}

func (r *fieldReader) skip(n int) {
	if r.err == nil && n > r.left {
		r.err = errDamaged
	}
	if r.err == nil {
		_, r.err = r.in.Discard(n)
		r.left -= n
	}
}
