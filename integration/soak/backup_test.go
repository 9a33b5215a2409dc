//go:build integration || full

package soak_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
)

// backup is a backup with an increment for each round.
type backup struct {
	dir, keyFile string
	// began is when the last increment was requested.
	began time.Time
}

func newBackup(t *testing.T) backup {
	return backup{dir: filepath.Join(t.TempDir(), "backup"), keyFile: filepath.Join(t.TempDir(), "keys")}
}

func (s *soak) takeBackup(t *testing.T) {
	s.backup.began = time.Now()
	s.Must(t, "backup", s.backup.dir, "--key-file", s.backup.keyFile)
}

// checkRestore restores all increments into an empty system, and compares its log and its rows.
func (s *soak) checkRestore(t *testing.T, in inputs, original []decision) {
	s.Must(t, "backup", s.backup.dir, "--key-file", s.backup.keyFile, "--verify")
	restored := harness.NewSystemWithoutTopics(t, s.Prefix+"copy", s.Servers, settings...)
	t.Log(restored.Must(t, "restore", s.backup.dir, "--key-file", s.backup.keyFile).Stdout)

	decisions, err := readEvents(t.Context(), restored.Target)
	require.NoError(t, err)
	require.NoError(t, checkBackup(in.calls, s.backup.began, original, decisions))

	newProcess(t, "restored", append(restored.Settings, "CQRSFLOW_ROLES=project")).start(t, secondRelease)
	settle(t, func() error { return checkCurrentRows(t.Context(), restored.Target, in) })
}

// recordKey returns the key of a decision's records. The log has an order only for each key.
func recordKey(d decision) stream {
	first := d.events[0].stream
	if d.log == boundary {
		return stream{tenant: first.tenant}
	}

	return first
}

// checkBackup requires that each key's restored commands are the beginning of its original commands, with the same
// events, and that they include all commands that had been acknowledged when the backup began.
func checkBackup(calls map[string]*call, began time.Time, original, restored []decision) error {
	remaining := map[stream][]decision{}
	for _, d := range withEvents(original) {
		key := recordKey(d)
		remaining[key] = append(remaining[key], d)
	}

	for _, got := range withEvents(restored) {
		key := recordKey(got)
		if len(remaining[key]) == 0 {
			return fmt.Errorf("the backup has the additional command %s", got.commandID)
		}

		want := remaining[key][0]
		if got.commandID != want.commandID || !slices.EqualFunc(got.events, want.events, recorded.equal) {
			return fmt.Errorf("the backup has %v, want %v", got.events, want.events)
		}

		remaining[key] = remaining[key][1:]
	}

	for _, omitted := range remaining {
		for _, d := range omitted {
			if c := calls[d.commandID]; c != nil && c.channel == viaAPI && c.code == "" && c.ended.Before(began) {
				return fmt.Errorf("the backup lacks %v, which was acknowledged before the backup began", c)
			}
		}
	}

	return nil
}
