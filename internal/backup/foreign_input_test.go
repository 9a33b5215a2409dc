//go:build integration || full

package backup

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/school"
	"github.com/cqrsflow/cqrsflow/internal/testkit/saga"
	"github.com/cqrsflow/cqrsflow/internal/testkit/texttest"
)

const noon = "2020-01-01T12:00:00Z"

// creditLine returns a line for a purse, without a newline. members are added to it.
func creditLine(stream string, version int, at string, members ...string) string {
	members = append(members,
		fmt.Sprintf(`"subject": "purse/%s", "streamversion": %d, "time": %q`, stream, version, at))
	return `{"type": "school.v1.Credited", "data": {"amount": 1}, ` + strings.Join(members, ", ") + "}"
}

func inputFolder(t *testing.T, files map[string]string) string {
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	}

	return dir
}

func gzipped(t *testing.T, text string) string {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, err := w.Write([]byte(text))
	require.NoError(t, errors.Join(err, w.Close()))
	return out.String()
}

func zstdFrame(t *testing.T, text string) string {
	w, err := zstd.NewWriter(nil)
	require.NoError(t, err)
	return string(w.EncodeAll([]byte(text), nil))
}

// checkInput checks an import without writing it.
func (l *fixture) checkInput(path string) (*Restored, error) {
	r := NewRestorer(l.System, Options{Path: path})
	defer r.Close()
	return &r.Restored, r.Check(l.t.Context())
}

func TestImportReadsAllItsInput(t *testing.T) {
	t.Parallel()
	l := newFixture(t, 1, saga.Parts(false))
	line := func(stream string) string { return creditLine(stream, 1, noon) + "\n" }

	t.Run("every kind of file", func(t *testing.T) {
		dir := inputFolder(t, map[string]string{
			"a.jsonl":        "\ufeff" + creditLine("a", 1, noon) + "\r\n" + creditLine("a", 2, noon),
			"b.jsonl.gz":     gzipped(t, line("b1")) + gzipped(t, line("b2")),
			"c.ndjson":       line("c"),
			"2023/d.jsonl":   line("d"),
			"202401/e.JSON":  line("e"),
			".f.jsonl":       line("f"),
			"g.ndjson.zst":   zstdFrame(t, line("g1")) + zstdFrame(t, line("g2")),
			"no-lines.jsonl": "",
		})
		linked := inputFolder(t, map[string]string{"h.jsonl": line("h")})
		require.NoError(t, os.Symlink(linked, filepath.Join(dir, "link")))

		r, err := l.checkInput(dir)
		require.NoError(t, err)
		require.EqualValues(t, 11, r.Events)
		require.Len(t, r.Import.Files, 9)
	})

	for form, text := range texttest.Forms(line("a") + line("b")) {
		t.Run(form, func(t *testing.T) {
			r, err := l.checkInput(inputFolder(t, map[string]string{"a.jsonl.gz": gzipped(t, text)}))
			require.NoError(t, err)
			require.EqualValues(t, 2, r.Events)
		})
	}

	t.Run("invalid UTF-8", func(t *testing.T) {
		_, err := l.checkInput(inputFolder(t, map[string]string{"a.jsonl": line("a") + line("K\xe4the")}))
		require.ErrorContains(t, err, "line 2 is not valid UTF-8")
	})

	for name, text := range map[string]string{
		"b.csv":                 line("b"),
		"sub/.hidden":           line("b"),
		"truncated.jsonl.gz":    strings.TrimSuffix(gzipped(t, line("b")), "\x00"),
		"appended.jsonl.gz":     gzipped(t, line("b")) + line("c"),
		"appended.jsonl.zst":    zstdFrame(t, line("b")) + line("c"),
		"empty.jsonl.zst":       "",
		"old/000001/" + sumFile: "",
	} {
		t.Run("rejects "+name, func(t *testing.T) {
			dir := inputFolder(t, map[string]string{"a.jsonl": line("a"), name: text})
			_, err := l.checkInput(dir)
			require.ErrorIs(t, err, event.ErrInvalid)
			require.ErrorContains(t, err, filepath.Join(dir, strings.TrimSuffix(name, "/"+sumFile)))
		})
	}

	for name, target := range map[string]string{"broken link": "missing", "circular link": "."} {
		t.Run("rejects a "+name, func(t *testing.T) {
			dir := inputFolder(t, map[string]string{"a.jsonl": line("a")})
			require.NoError(t, os.Symlink(target, filepath.Join(dir, "link")))
			_, err := l.checkInput(dir)
			require.ErrorContains(t, err, filepath.Join(dir, "link"))
		})
	}

	t.Run("rejects an unfinished backup", func(t *testing.T) {
		_, err := l.checkInput(inputFolder(t, map[string]string{unfinishedDir + "/a.jsonl": line("a")}))
		require.ErrorContains(t, err, "neither a complete backup")
	})

	t.Run("rejects events beside a backup", func(t *testing.T) {
		_, err := l.checkInput(inputFolder(t, map[string]string{lockFile: "", "a.jsonl": line("a")}))
		require.ErrorContains(t, err, "both a backup and the file a.jsonl")
	})
}

func TestImportReportsAllWrongLines(t *testing.T) {
	t.Parallel()
	lines := []struct{ text, problem string }{
		{creditLine("a", 1, noon) + "}", "other text after it"},
		{creditLine("a", 2, noon, `"time": "2019-01-01T00:00:00Z"`), `"time" more than once`},
		{creditLine("a", 3, noon, `"Subject": "purse/b"`), `"subject" more than once`},
		{creditLine("a", 4, noon, `"data_base64": "CAI="`), `both "data" and "data_base64"`},
		{creditLine("a", 5, noon, `"transaction": ";purse/a"`), "TYPE;AGGREGATE/ID"},
		{creditLine("a", 6, noon, `"recordedtime": "0001-01-01T00:00:00Z"`), "after 1677"},
		{creditLine("a", 7, noon, `"sourceposition": 5`), ""},
		{creditLine("a", 9, noon, `"sourceposition": 6`), "next version of purse/a is 8"},
		{creditLine("a", 10, noon, `"sourceposition": 7`), ""},
		{creditLine("a", 11, noon, `"sourceposition": 6`), "previous version of its stream has 7"},
		{creditLine("a", 12, noon), "all lines must have"},
	}
	var texts []string
	for _, line := range lines {
		texts = append(texts, line.text)
	}

	_, err := newFixture(t, 1, saga.Parts(false)).checkInput(writeLines(t, texts...))
	require.ErrorIs(t, err, event.ErrInvalid)
	for i, line := range lines {
		location := fmt.Sprintf("line %d: ", i+1)
		if line.problem == "" {
			require.NotContains(t, err.Error(), location)
		} else {
			require.Regexp(t, location+".*"+line.problem, err.Error())
		}
	}
}

func TestImportAcceptsTimesOfPostgreSQL(t *testing.T) {
	want := time.Date(2020, 1, 1, 12, 0, 0, 500_000_000, time.UTC)
	for _, text := range []string{
		"2020-01-01 12:00:00.5+00", "2020-01-01 04:00:00.5-08", "2020-01-01 17:30:00.5+05:30",
		"2020-01-01T12:53:28.5+00:53:28", "2020-01-01T12:00:00.5Z",
	} {
		got, err := parseTime(&text)
		require.NoError(t, err)
		require.Equal(t, want, got, text)
	}
}

func TestImportAcceptsADate(t *testing.T) {
	got, err := parseTime(new("2020-01-01"))
	require.NoError(t, err)
	require.Equal(t, time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC), got)
}

// projectionOrder returns the streams of all events, in the order in which a projection merges the partitions.
func (l *fixture) projectionOrder() (streams []string) {
	events := l.events()
	slices.SortFunc(events, func(a, b event.Envelope) int { return int(a.Offset - b.Offset) })
	for _, e := range enginetest.Merge(events, l.Settings.Topology.Partitions) {
		streams = append(streams, string(e.Stream))
	}

	return streams
}

func TestImportKeepsTheOrderOfTheSource(t *testing.T) {
	t.Parallel()
	const count = 20
	var streams []string
	for i := range count {
		streams = append(streams, fmt.Sprint("s", count-i))
	}

	backwards := func(i int) string { return fmt.Sprintf("2020-01-01T12:00:%02dZ", count-i) }

	for name, test := range map[string]struct {
		// line returns the file and the line of the i-th event.
		line   func(i int) (file int, text string)
		raised int64
	}{
		"equal times, in consecutive files": {raised: count - 1, line: func(i int) (int, string) {
			return i / 7, creditLine(streams[i], 1, noon)
		}},
		"times within a microsecond, in interleaved files": {raised: count - 1, line: func(i int) (int, string) {
			return i % 3, creditLine(streams[i], 1, fmt.Sprintf("2020-01-01T12:00:00.%09dZ", i))
		}},
		"positions with decreasing times, in interleaved files": {raised: count - 1, line: func(i int) (int, string) {
			return i % 3, creditLine(streams[i], 1, backwards(i), fmt.Sprint(`"sourceposition": `, i))
		}},
		"increasing times, in interleaved files": {line: func(i int) (int, string) {
			return i % 3, creditLine(streams[i], 1, backwards(count-i))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			files := map[string]string{}
			for i := range count {
				file, text := test.line(i)
				files[fmt.Sprint(file, ".jsonl")] += text + "\n"
			}

			l := newFixture(t, 4, saga.Parts(false))
			r := l.restore(Options{Path: inputFolder(t, files)})
			require.Equal(t, streams, l.projectionOrder())
			require.Equal(t, test.raised, r.Import.Raised.Events)
		})
	}
}

func TestImportReport(t *testing.T) {
	t.Parallel()
	student := func(tenant, id string, version int, typ, email, at string) string {
		return fmt.Sprintf(`{"tenant": %q, "subject": "student/%s", "streamversion": %d, "type": "school.v1.%s", `+
			`"data": {"email": %q}, "time": %q}`, tenant, id, version, typ, email, at)
	}
	path := writeLines(t,
		student("acme", "ada", 1, "StudentRegistered", "a@example.org", "2020-01-01T00:00:01Z"),
		student("acme", "bob", 1, "StudentRegistered", "A@example.org", "2020-01-01T00:00:02Z"),
		student("acme", "eve", 1, "StudentRegistered", "a@example.org", "2020-01-01T00:00:09Z"),
		student("acme", "eve", 2, "EmailChanged", "e@example.org", "2020-01-01T00:00:04Z"),
		student("other", "ada", 1, "StudentRegistered", "a@example.org", "2020-01-01T00:00:03.0000001Z"),
		`{"type": "cqrsflow.v1.Outcome", "subject": "student/ada", "time": "2020-01-01T00:00:00Z"}`)

	r, err := newFixture(t, 1, school.Parts()).checkInput(path)
	require.NoError(t, err)
	require.Equal(t, &ImportReport{
		Files:          []ImportedFile{{Path: path, Lines: 6}},
		Streams:        map[string]int64{"student": 4},
		Events:         map[string]int64{"school.v1.StudentRegistered": 4, "school.v1.EmailChanged": 1},
		OutcomeLines:   1,
		Reordered:      1,
		TruncatedTimes: 1,
		Raised: RaisedTimes{
			Events:            1,
			LargestIncrease:   5 * time.Second,
			LargestIncreaseAt: "acme/student/eve/2",
		},
		Duplicates: []Duplicate{{Field: "email", Streams: []string{"acme/student/ada", "acme/student/bob"}}},
	}, r.Import)
}
