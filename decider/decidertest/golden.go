package decidertest

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
)

// golden is the content of a golden file.
type golden struct {
	// Version is that of the aggregate when the folds were made.
	Version uint32 `json:"version"`
	// Folds maps the name of each history to a hash of all its states.
	Folds map[string]string `json:"folds"`
}

// GoldenFolds folds histories and compares the results with a golden file. It fails if the handlers no longer produce
// the same states and the version was not raised, because existing snapshots would then be wrong. The same applies if a
// field of a state's message was renamed, because lists and queries still use the old name.
//
// If the version was raised, or histories were added or removed, run the test with update set to write the file.
// The test usually defines a flag for it:
//
//	var update = flag.Bool("update", false, "write golden files")
//
// Update never writes states that changed without a new version.
func GoldenFolds[S proto.Message](
	t TB,
	path string,
	update bool,
	a *decider.Aggregate[S],
	histories map[string][]proto.Message,
) {
	t.Helper()
	Given(t, a) // it checks the aggregate
	version := aggregates.MustTypeOf(a).Version
	now := golden{Version: version, Folds: map[string]string{}}
	for name, events := range histories {
		now.Folds[name] = foldHash(t, a, events)
	}

	was, err := readGolden(path)
	if err != nil {
		t.Fatalf("golden folds: %v", err)
	}

	var changed, others []string
	for name, hash := range now.Folds {
		switch {
		case was.Folds[name] == "":
			others = append(others, name)
		case was.Folds[name] != hash:
			changed = append(changed, name)
		}
	}

	for name := range was.Folds {
		if _, ok := now.Folds[name]; !ok {
			others = append(others, name)
		}
	}

	slices.Sort(changed)
	slices.Sort(others)
	switch {
	case was.Version > version:
		t.Fatalf("the version is %d, but %s was written with %d; it must never decrease", version, path, was.Version)
	case was.Version == version && len(changed) > 0:
		t.Fatalf("the handlers fold these histories into other states than before, or fields were renamed: %s. "+
			"Raise the aggregate's decider.Version from %d to %d, which discards old snapshots and rebuilds lists, "+
			"then %s",
			strings.Join(changed, ", "), version, version+1, rerun)
	case update:
		if err := writeGolden(path, now); err != nil {
			t.Fatalf("golden folds: %v", err)
		}
	case was.Version != version || len(others) > 0:
		t.Fatalf("%s has version %d, the aggregate has %d, and these histories were added or removed: [%s]. To "+
			"write the file, %s",
			path, was.Version, version, strings.Join(others, ", "), rerun)
	}
}

// rerun explains how to write the file. This package defines no flag, because the test's package may have its own.
const rerun = "run this test with its argument update set to true (usually by a flag that the test defines, such as " +
	"-update)"

// foldHash returns a hash of every state of a history.
func foldHash[S proto.Message](t TB, d *decider.Aggregate[S], events []proto.Message) string {
	t.Helper()
	h := sha256.New()
	state := d.Fold()
	h.Write(bytesOf(t, state))
	for _, e := range events {
		state = d.Evolve(state, e)
		sum := sha256.Sum256(bytesOf(t, state))
		h.Write(sum[:])
	}

	return hex.EncodeToString(h.Sum(nil))
}

// bytesOf returns a message as in a snapshot, followed by its JSON.
func bytesOf(t TB, m proto.Message) []byte {
	t.Helper()
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		t.Fatalf("encode the state: %v", err)
	}

	var named bytes.Buffer
	text, err := protojson.Marshal(m)
	if err == nil {
		err = json.Compact(&named, text) // protojson randomizes spaces
	}
	if err != nil {
		t.Fatalf("encode the state as JSON: %v", err)
	}

	return append(b, named.Bytes()...)
}

func readGolden(path string) (g golden, err error) {
	b, err := os.ReadFile(path)
	if os.IsNotExist(err) {
		return g, nil
	}
	if err == nil {
		err = json.Unmarshal(b, &g)
	}

	return g, err
}

func writeGolden(path string, g golden) error {
	b, err := json.MarshalIndent(g, "", "  ")
	if err != nil {
		return err
	}

	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}

	return os.WriteFile(path, append(b, '\n'), 0o644)
}
