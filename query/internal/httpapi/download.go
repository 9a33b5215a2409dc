package httpapi

import (
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"strconv"
	"strings"

	"github.com/klauspost/compress/zstd"
	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow/internal/base/spill"
	"github.com/cqrsflow/cqrsflow/internal/base/spreadsheet"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// A download is written to a temporary file before its first byte is sent. So a slow client holds neither a connection
// to PostgreSQL nor the locks that would block the switch to a new version, and a failure has an error status instead
// of a truncated file. The time for reading is limited as for any other query.

const (
	// maxDownloads is the number of files that a process has at a time, and maxDownloadBytes is the compressed size of
	// one. Together, they fit into half of the temporary folder that the Helm chart provides.
	maxDownloads     = 4
	maxDownloadBytes = 32 << 20
)

func isDownload(call *api.Call) bool { return api.Prefers(call.Request, api.CSVContentType) }

// downloadPages is download for a list or a table.
func (h *Handler) downloadPages(call *api.Call, name string, write func(*csvFile) error) error {
	if call.Params.Has("cursor") {
		return api.Malformed("cursor", "a download has all pages; leave it out")
	}

	return h.download(call, name, write)
}

// download responds with the lines that write adds to a file.
func (h *Handler) download(call *api.Call, name string, write func(*csvFile) error) error {
	release, err := h.downloads.TryAcquire(call.Holder(), 1)
	if err != nil {
		return api.Unavailable("Too many downloads are in progress.").Because(err)
	}
	defer release()

	file, err := newCSVFile()
	if err != nil {
		return fmt.Errorf("create the file for a download: %w", err)
	}
	defer file.disk.Discard()

	if err := write(file); err != nil {
		return err
	}

	content, err := file.finish()
	if err != nil {
		return err
	}
	defer content.Close()

	header := call.Writer.Header()
	header.Set("Content-Type", api.CSVContentType+"; charset=utf-8")
	header.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name + ".csv"}))
	header.Set("Content-Length", strconv.FormatInt(file.plain.bytes, 10))
	header.Set("Cache-Control", "no-store")
	call.Writer.WriteHeader(http.StatusOK)
	_, err = io.Copy(call.Writer, content)
	return err
}

// csvFile is a download while it is written.
type csvFile struct {
	lines *csv.Writer
	// plain and compressed count the bytes before and after zip.
	plain, compressed countingWriter
	zip               *zstd.Encoder
	disk              *spill.File
}

func newCSVFile() (*csvFile, error) {
	disk, err := spill.NewFile("cqrsflow-download-*")
	if err != nil {
		return nil, err
	}

	f := &csvFile{disk: disk, compressed: countingWriter{to: disk}}
	f.zip, _ = zstd.NewWriter(&f.compressed, // The options are valid.
		zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<20))
	f.plain.to = f.zip
	_, _ = io.WriteString(&f.plain, spreadsheet.ByteOrderMark) // The encoder only buffers it.
	f.lines = csv.NewWriter(&f.plain)
	return f, nil
}

// add writes a line, and may change cells.
func (f *csvFile) add(cells []string) error {
	if f.compressed.bytes > maxDownloadBytes {
		detail := fmt.Sprintf("The download has more than %d MiB after compression. Select less.", maxDownloadBytes>>20)
		return api.NewProblem(api.CodeQueryTooLarge, detail)
	}

	for i, text := range cells {
		cells[i] = spreadsheet.EscapeCell(text, i == 0, listing.IsDecimal)
	}

	return f.lines.Write(cells)
}

// finish returns the content.
func (f *csvFile) finish() (io.ReadCloser, error) {
	f.lines.Flush()
	if err := errors.Join(f.lines.Error(), f.zip.Close()); err != nil {
		return nil, fmt.Errorf("write the file for a download: %w", err)
	}

	content, err := zstd.NewReader(io.NewSectionReader(f.disk, 0, f.compressed.bytes), zstd.WithDecoderConcurrency(1))
	if err != nil {
		return nil, err
	}

	return content.IOReadCloser(), nil
}

type countingWriter struct {
	to    io.Writer
	bytes int64
}

func (w *countingWriter) Write(data []byte) (int, error) {
	n, err := w.to.Write(data)
	w.bytes += int64(n)
	return n, err
}

// columnNames returns the header of some columns of listing.ColumnsOf. They are named as in JSON and in filters.
func columnNames(columns []listing.Field) (names []string) {
	for _, column := range columns {
		names = append(names, column.Name)
	}

	return names
}

// appendCells appends the values of some columns in the JSON of a row. An unset value is empty.
func appendCells(cells []string, columns []listing.Field, row gjson.Result) []string {
	for _, column := range columns {
		text, _ := column.ValueIn(row)
		if column.Kind == listing.Time && !column.IsJSON() {
			text = timeCell(text)
		}

		cells = append(cells, text)
	}

	return cells
}

// timeCell converts a time in UTC from RFC 3339 to a form that spreadsheets recognize.
func timeCell(rfc3339 string) string {
	return strings.Replace(strings.TrimSuffix(rfc3339, "Z"), "T", " ", 1)
}
