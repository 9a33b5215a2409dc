package table

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"

	"golang.org/x/text/encoding"

	"github.com/cqrsflow/cqrsflow/internal/base/textfile"
)

const bufferBytes = 64 << 10

// The first bytes of files that are not text.
var (
	gzipMagic = []byte("\x1f\x8b")
	zipMagic  = []byte("PK\x03\x04")
	xlsMagic  = []byte("\xd0\xcf\x11\xe0")
)

// copyText writes the text of r as UTF-8 in which every line, also the last, ends with LF. It returns the size.
func copyText(w io.Writer, r io.Reader, enc encoding.Encoding) (size int64, err error) {
	content, err := uncompressed(r)
	if err != nil {
		return 0, readError(err)
	}

	text := textfile.NewLineFeedReader(content, enc)
	out := bufio.NewWriterSize(w, bufferBytes)
	buffer := make([]byte, bufferBytes)
	lastByte := byte('\n')
	for isLast := false; !isLast; {
		n, err := text.Read(buffer)
		isLast = errors.Is(err, io.EOF)
		if err != nil && !isLast {
			return 0, readError(err)
		}

		chunk := buffer[:n]
		if n > 0 {
			lastByte = chunk[n-1]
		}
		if isLast && lastByte != '\n' {
			chunk = append(chunk, '\n')
		}

		size += int64(len(chunk))
		if _, err := out.Write(chunk); err != nil {
			return 0, temporaryFileError(err)
		}
	}

	return size, temporaryFileError(out.Flush())
}

func uncompressed(r io.Reader) (io.Reader, error) {
	content := bufio.NewReaderSize(r, bufferBytes)
	magic, err := content.Peek(len(zipMagic))
	switch {
	case errors.Is(err, io.EOF):
		return bytes.NewReader(magic), nil
	case err != nil:
		return nil, err
	case bytes.HasPrefix(magic, gzipMagic):
		return gzip.NewReader(content)
	case bytes.Equal(magic, zipMagic), bytes.Equal(magic, xlsMagic):
		return nil, errorAt(0, "the file is a workbook or a ZIP archive; save the sheet as CSV, or as a file whose "+
			"name ends with .xlsx")
	default:
		return content, nil
	}
}

func readError(err error) error {
	if invalid, ok := errors.AsType[*textfile.InvalidUTF8Error](err); ok {
		return errorAt(int64(invalid.Line), "the text is not valid UTF-8; save the file as UTF-8, "+
			"or name its encoding, such as --encoding=windows-1252")
	}
	if isMistake(err) {
		return err
	}

	return fmt.Errorf("read the file: %w", err)
}

// temporaryFileError returns nil for nil.
func temporaryFileError(err error) error {
	if err == nil {
		return nil
	}

	return fmt.Errorf("copy the file; set TMPDIR to a writable folder with enough space: %w", err)
}
