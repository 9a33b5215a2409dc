package backup

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/textfile"
)

// eventFileNames describes, for error messages, the names that isEventFile accepts.
const eventFileNames = "*.jsonl, *.ndjson or *.json, optionally with .gz or .zst"

// isEventFile reports whether a file name has the extension of a file with events.
var isEventFile = regexp.MustCompile(`(?i)\.(jsonl|ndjson|json)(\.gz|\.zst)?$`).MatchString

// foreignFiles returns the files of another store's events at a path: the file itself, or all files below a folder,
// sorted by name. For the folder of a backup, it returns no files. Any other entry of the folder is an error, because
// it may contain events.
func foreignFiles(path string) ([]string, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		return []string{path}, nil
	}

	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}
	if isBackup(path, entries) {
		return nil, checkNoEventFiles(path, entries)
	}

	var w folderWalk
	if err := w.visit(path, nil); err != nil {
		return nil, err
	}

	if len(w.unreadable) > 0 {
		return nil, fmt.Errorf("%w: an import reads everything in its folder, and only files named %s; "+
			"rename these, or move them out of %s:\n%s",
			event.ErrInvalid, eventFileNames, path, strings.Join(w.unreadable, "\n"))
	}

	return w.files, nil
}

// isBackup reports whether a folder was written by Take, even if it is incomplete or damaged. A name of six digits is
// not enough, because an export may have a folder for each month.
func isBackup(dir string, entries []os.DirEntry) bool {
	return slices.ContainsFunc(entries, func(e os.DirEntry) bool {
		name := e.Name()
		if name == lockFile || name == unfinishedDir || name == incrementName(1) {
			return true
		}

		return isIncrement(name) && isIncrementFolder(filepath.Join(dir, name))
	})
}

// isIncrementFolder reports whether a folder contains the manifest, the checksum or the progress file of an increment.
func isIncrementFolder(dir string) bool {
	return slices.ContainsFunc([]string{manifestFile, sumFile, progressFile}, func(name string) bool {
		_, err := os.Lstat(filepath.Join(dir, name))
		return err == nil
	})
}

// checkNoEventFiles returns an error if a backup's folder also contains files with events. A restore of the backup
// would silently ignore these files.
func checkNoEventFiles(dir string, entries []os.DirEntry) error {
	for _, e := range entries {
		if isEventFile(e.Name()) {
			return fmt.Errorf("%w: %s has both a backup and the file %s; move one of them out",
				event.ErrInvalid, dir, e.Name())
		}
	}

	return nil
}

// folderWalk lists the files below a folder. Unlike filepath.WalkDir, it follows symbolic links.
type folderWalk struct {
	files []string
	// unreadable contains the path of each entry that cannot be imported, with the reason.
	unreadable []string
}

// visit adds a file, or all files below a folder. ancestors are the folders above path, and are used to detect cycles
// of links.
func (w *folderWalk) visit(path string, ancestors []fs.FileInfo) error {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		w.unreadable = append(w.unreadable, err.Error())
	case slices.ContainsFunc(ancestors, func(a fs.FileInfo) bool { return os.SameFile(a, info) }):
		w.unreadable = append(w.unreadable, path+": a link to a folder that contains it")
	case info.IsDir():
		return w.visitFolder(path, append(ancestors, info))
	case !info.Mode().IsRegular():
		w.unreadable = append(w.unreadable, path+": not a regular file")
	case !isEventFile(path):
		w.unreadable = append(w.unreadable, path+": unknown extension")
	default:
		w.files = append(w.files, path)
	}

	return nil
}

func (w *folderWalk) visitFolder(dir string, ancestors []fs.FileInfo) error {
	if isIncrementFolder(dir) {
		return fmt.Errorf("%w: %s is only one increment; name the folder above it", event.ErrInvalid, dir)
	}

	entries, err := os.ReadDir(dir)
	if err != nil {
		w.unreadable = append(w.unreadable, err.Error())
		return nil
	}

	for _, e := range entries {
		if err := w.visit(filepath.Join(dir, e.Name()), ancestors); err != nil {
			return err
		}
	}

	return nil
}

// The bytes with which a gzip file and a zstd file begin.
var (
	gzipMagic = []byte{0x1f, 0x8b}
	zstdMagic = []byte{0x28, 0xb5, 0x2f, 0xfd}
)

// eachForeignLine calls f with each line of a file that is not blank, and its number. It stops when f returns false.
func eachForeignLine(path string, f func(number int, text []byte) bool) error {
	in, err := os.Open(path)
	if err != nil {
		return err
	}
	defer in.Close()

	text, err := decompress(bufio.NewReader(in), path)
	if err != nil {
		return err
	}
	defer text.Close()

	lines := textfile.NewScanner(text)
	lines.Buffer(nil, maxLine)
	number := 1
	for ; lines.Scan(); number++ {
		line := bytes.TrimSpace(lines.Bytes())
		if len(line) > 0 && !f(number, line) {
			return nil
		}
	}

	if err := lines.Err(); err != nil {
		return fmt.Errorf("cannot be read from line %d on: %w", number, err)
	}

	return nil
}

// decompress returns the uncompressed text of a file, which may consist of several concatenated gzip or zstd streams.
// It detects the compression by the first bytes as well as by the name, because a pipe has no extension.
func decompress(in *bufio.Reader, path string) (io.ReadCloser, error) {
	start, _ := in.Peek(len(zstdMagic)) // a later read returns the error
	extension := strings.ToLower(filepath.Ext(path))
	switch {
	case len(start) == 0 && (extension == ".gz" || extension == ".zst"):
		return nil, io.ErrUnexpectedEOF // Even a compressed empty text has a header.
	case bytes.HasPrefix(start, gzipMagic):
		return gzip.NewReader(in)
	case bytes.HasPrefix(start, zstdMagic) || extension == ".zst":
		zip, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1))
		if err != nil {
			return nil, err
		}

		return zip.IOReadCloser(), nil
	}

	return io.NopCloser(in), nil
}
