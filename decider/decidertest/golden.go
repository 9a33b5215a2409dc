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
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// golden is the content of a golden file.
type golden struct {
	// Version is the aggregate's version at the time the file was written.
	Version uint32 `json:"version"`
	// Folds maps the name of each history to a hash of all its states.
	Folds map[string]string `json:"folds"`
}

// GoldenFolds detects changes to an aggregate that require a new [decider.Version]. It applies each named history of
// events to the empty state, and compares the resulting states with the golden file at path. Events of old
// types are upcast.
//
// The test fails if the states have changed but the version has not, because existing snapshots would be wrong.
// Renaming a field of the state also counts as a change, because lists and queries still use the old name.
//
// After you raise the version, or add or remove a history, run the test with update set to true to write the file.
// Tests usually define a flag for this:
//
//	var update = flag.Bool("update", false, "write golden files")
//
// Even with update, GoldenFolds does not write changed states unless the version was raised.
func GoldenFolds[S proto.Message](
	t TB,
	path string,
	update bool,
	aggregate *decider.Aggregate[S],
	histories map[string][]proto.Message,
) {
	t.Helper()
	Given(t, aggregate) // fails the test if the aggregate is invalid
	version := aggregates.MustTypeOf(aggregate).Version
	current := golden{Version: version, Folds: map[string]string{}}
	for name, events := range histories {
		current.Folds[name] = foldHash(t, aggregate, events)
	}

	stored, err := readGolden(path)
	if err != nil {
		t.Fatalf("golden folds: %v", err)
	}

	var changed, addedOrRemoved []string
	for name, hash := range current.Folds {
		switch {
		case stored.Folds[name] == "":
			addedOrRemoved = append(addedOrRemoved, name)
		case stored.Folds[name] != hash:
			changed = append(changed, name)
		}
	}

	for name := range stored.Folds {
		if _, ok := current.Folds[name]; !ok {
			addedOrRemoved = append(addedOrRemoved, name)
		}
	}

	slices.Sort(changed)
	slices.Sort(addedOrRemoved)
	switch {
	case stored.Version > version:
		t.Fatalf("the version is %d, but %s was written with %d; it must never decrease", version, path, stored.Version)
	case stored.Version == version && len(changed) > 0:
		t.Fatalf("the handlers fold these histories into other states than before, or fields were renamed: %s. "+
			"Raise the aggregate's decider.Version from %d to %d, which discards old snapshots and rebuilds lists, "+
			"then %s",
			strings.Join(changed, ", "), version, version+1, updateHint)
	case update:
		if err := writeGolden(path, current); err != nil {
			t.Fatalf("golden folds: %v", err)
		}
	case stored.Version != version || len(addedOrRemoved) > 0:
		t.Fatalf("%s has version %d, the aggregate has %d, and these histories were added or removed: [%s]. To "+
			"write the file, %s",
			path, stored.Version, version, strings.Join(addedOrRemoved, ", "), updateHint)
	}
}

// updateHint explains how to write the golden file. This package defines no -update flag, because that would conflict
// with a flag of the same name in the test's package.
const updateHint = "run this test with its argument update set to true (usually by a flag that the test defines, " +
	"such as " +
	"-update)"

// foldHash returns a hash of every state of a history.
func foldHash[S proto.Message](t TB, aggregate *decider.Aggregate[S], events []proto.Message) string {
	t.Helper()
	hash := sha256.New()
	state := aggregate.Fold()
	hash.Write(encodeState(t, state))
	for _, e := range asRecorded(aggregate, defaultCommand.Stream, events) {
		state = evolve(t, aggregate, state, e)
		sum := sha256.Sum256(encodeState(t, state))
		hash.Write(sum[:])
	}

	return hex.EncodeToString(hash.Sum(nil))
}

// encodeState returns the protobuf encoding of m, as in a snapshot, followed by its JSON, which contains the field
// names.
func encodeState(t TB, m proto.Message) []byte {
	t.Helper()
	encoded, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		t.Fatalf("encode the state: %v", err)
	}

	var compact bytes.Buffer
	text, err := protojson.Marshal(m)
	if err != nil {
		t.Fatalf("encode the state as JSON: %v", err)
	}

	// protojson adds random spaces.
	if err := json.Compact(&compact, text); err != nil {
		t.Fatalf("encode the state as JSON: %v", err)
	}

	return append(encoded, compact.Bytes()...)
}

func readGolden(path string) (g golden, err error) {
	b, err := os.ReadFile(path)
	if os.IsNotExist(err) {
		return g, nil
	}
	if err != nil {
		return g, err
	}

	err = json.Unmarshal(b, &g)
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
