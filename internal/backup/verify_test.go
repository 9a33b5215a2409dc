//go:build integration || full

package backup

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/school"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// forgery is a copy of the sample backup that a test changes. seal gives it valid checksums again.
type forgery struct {
	t         *testing.T
	dir       string
	manifests []*manifest
}

func newForgery(t *testing.T) *forgery {
	f := &forgery{t: t, dir: filepath.Join(t.TempDir(), "backup")}
	require.NoError(t, os.CopyFS(f.dir, os.DirFS("testdata/format-2")))
	var err error
	f.manifests, err = readManifests(f.dir, 0)
	require.NoError(t, err)
	return f
}

// file returns the n-th file of partition 0 in an increment, and its path.
func (f *forgery) file(increment, n int) (*file, string) {
	m := f.manifests[increment-1]
	listed := &m.Partitions[0].Files[n]
	return listed, filepath.Join(m.dir, listed.Name)
}

func (f *forgery) replace(increment, n int, compressed []byte) {
	listed, path := f.file(increment, n)
	require.NoError(f.t, os.WriteFile(path, compressed, 0o600))
	listed.SHA256 = checksum(compressed)
	listed.Bytes = int64(len(compressed))
}

func (f *forgery) edit(increment, n int, change func(lines []string) []string) {
	_, path := f.file(increment, n)
	var lines []string
	require.NoError(f.t, eachLine(path, func(text []byte) error {
		lines = append(lines, string(text))
		return nil
	}))
	f.replace(increment, n, compress(f.t, strings.Join(change(lines), "\n")+"\n"))
}

func (f *forgery) seal() {
	previous := ""
	for _, m := range f.manifests {
		m.Previous = previous
		text, err := json.Marshal(m)
		require.NoError(f.t, err)
		previous = checksum(text)
		require.NoError(f.t, os.WriteFile(filepath.Join(m.dir, manifestFile), text, 0o600))
		require.NoError(f.t, os.WriteFile(filepath.Join(m.dir, sumFile), []byte(previous), 0o600))
	}
}

func compress(t *testing.T, text string, options ...zstd.EOption) []byte {
	var out bytes.Buffer
	w, err := zstd.NewWriter(&out, append([]zstd.EOption{zstd.WithWindowSize(compressionWindow)}, options...)...)
	require.NoError(t, err)
	_, err = w.Write([]byte(text))
	require.NoError(t, err)
	require.NoError(t, w.Close())
	return out.Bytes()
}

func TestForgedBackupsAreRejected(t *testing.T) {
	t.Parallel()
	l := newFixture(t, 1, school.Parts())

	// The first file has a course's event, a student's event, and a transaction of four. The second has no events.
	lines := func(change func([]string) []string) func(*forgery) {
		return func(f *forgery) { f.edit(1, 0, change) }
	}
	replace := func(line int, from, to string) func(*forgery) {
		return lines(func(l []string) []string {
			l[line] = strings.Replace(l[line], from, to, 1)
			return l
		})
	}
	first := func(change func(*manifest)) func(*forgery) {
		return func(f *forgery) { change(f.manifests[0]) }
	}

	for _, c := range []struct {
		name  string
		forge func(*forgery)
		want  string
	}{
		{"missing line", lines(func(l []string) []string { return l[1:] }), "the next version is 1"},
		{
			"repeated line",
			lines(func(l []string) []string { return slices.Insert(l, 0, l[0]) }),
			"the next version is 2",
		},
		{"swapped streams", lines(func(l []string) []string { l[0], l[1] = l[1], l[0]; return l }), "after offset 2"},
		{
			"missing last event of a stream",
			lines(func(l []string) []string { return slices.Delete(l, 4, 5) }),
			"manifest says 6",
		},
		{"truncated command", lines(func(l []string) []string { return l[:5] }), "ends within a command"},
		{"joined commands", replace(0, "{", `{"continued":true,`), "of another command"},
		{"other partition", replace(0, `"tenant":"acme"`, `"tenant":"gone"`), "belongs to partition 1"},
		{"invalid stream", replace(0, "course/go", "course/g o"), "g o"},
		{"unknown member", replace(0, "data_base64", "data_base46"), "unknown object member"},
		{"undecodable data", replace(0, "CgJHbxBkGAU=", "////"), "cannot decode"},
		{"text after the object", replace(0, "}", "}}"), "after top-level value"},
		{"huge attributes", replace(0, `"open"`, `"`+strings.Repeat("x", 1<<20)+`"`), "its attributes"},
		{"repeated command without events", func(f *forgery) {
			f.edit(1, 1, func(l []string) []string { return append(l, l[0]) })
		}, "repeated or out of order"},
		{
			"missing end of a partition",
			func(f *forgery) { f.manifests[1].Partitions[0].Files = nil },
			"end before offset",
		},
		{"wrong number of lines", first(func(m *manifest) { m.Partitions[0].Files[1].Lines = 2 }), "has 1 lines"},
		{"wrong size", first(func(m *manifest) { m.Partitions[0].Files[0].Bytes++ }), "bytes instead of"},
		{"path in a name", first(func(m *manifest) {
			m.Partitions[0].Files[0].Name = "../000001/school-0-1.jsonl.zst"
		}), "is not the name of a file"},
		{"path of the schemas", first(func(m *manifest) { m.Schemas.Name = "../" + schemasFile }), "names the schemas"},
		{"file listed twice", first(func(m *manifest) {
			m.Partitions[0].Files = append(m.Partitions[0].Files, m.Partitions[0].Files[1])
		}), "twice"},
		{"null partition", first(func(m *manifest) { m.Partitions[0] = nil }), "is null"},
		{
			"repeated partition",
			first(func(m *manifest) { m.Partitions[1] = m.Partitions[0] }),
			"where partition 1 must be",
		},
		{"unlisted partition", first(func(m *manifest) { m.Partitions = m.Partitions[:1] }), "lacks the partition"},
		{"other topic", first(func(m *manifest) { m.Partitions[0].TopicID = "00" }), "from another topic"},
		{"impossible recorded time", replace(0, `"recordedtime":"20`, `"recordedtime":"29`), "before 2262"},
		{"progress in an unknown partition", first(func(m *manifest) {
			m.BeforeCut["mail"] = consumerinfo.Pending{Offsets: []event.Position{{Aggregate: "school", Partition: 77}}}
		}), "mail has an offset in school/77"},
		{"two offsets in one partition", first(func(m *manifest) {
			m.AfterCut["pay"] = consumerinfo.Pending{Offsets: []event.Position{
				m.Partitions[0].at(9),
				m.Partitions[0].at(0),
			}}
		}), "pay has two offsets in school/0"},
		{"huge window", func(f *forgery) {
			f.replace(1, 0, compress(f.t, strings.Repeat(" ", 1<<20), zstd.WithWindowSize(2*maxWindow)))
		}, "zstd window"},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newForgery(t)
			c.forge(f)
			f.seal()

			_, err := Verify(t.Context(), l.System, f.dir)
			require.ErrorIs(t, err, event.ErrCorrupt)
			require.ErrorContains(t, err, c.want)
			require.NotErrorIs(t, err, event.ErrInvalid)

			_, err = restore(t.Context(), l.System, Options{Path: f.dir})
			require.ErrorContains(t, err, c.want)
			topics, err := l.admin.ListTopics(t.Context())
			require.NoError(t, err)
			require.Empty(t, topics)
		})
	}

	t.Run("a backup that was only compressed again is accepted", func(t *testing.T) {
		f := newForgery(t)
		f.edit(1, 0, slices.Clone)
		f.seal()
		_, err := Verify(t.Context(), l.System, f.dir)
		require.NoError(t, err)
	})
}

// The test is not parallel, because it measures the allocations of the process.
func TestAHugeLineIsRejectedInBoundedMemory(t *testing.T) {
	l := newFixture(t, 1, school.Parts())
	f := newForgery(t)
	f.replace(1, 0, bytes.Repeat(compress(t, strings.Repeat("A", 1<<20)), 1024)) // 1 GiB
	f.seal()

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	err := NewRestorer(l.System, Options{Path: f.dir}).Check(t.Context())
	runtime.ReadMemStats(&after)

	require.ErrorIs(t, err, event.ErrCorrupt)
	require.ErrorContains(t, err, "processor.event_bytes")
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(64<<20))
}

func TestAnEndlessCommandIsRejected(t *testing.T) {
	t.Parallel()
	v := &verifier{partitions: map[string]int32{"purse": 1}, logs: map[string]string{}, mergeLimit: 100 << 10}
	s := &sequence{verifier: v, at: event.Position{Aggregate: "purse"}}
	defer s.versions.Close()

	const format = `{"type":"x","subject":"purse/a","streamversion":%[1]d,"offset":%[1]d,` +
		`"recordedtime":"2020-01-01T00:00:00Z","continued":true}`
	var err error
	for version := 1; version <= 200 && err == nil; version++ {
		err = s.add(fmt.Appendf(nil, format, version))
	}

	require.ErrorContains(t, err, "for one command of each partition")
}
