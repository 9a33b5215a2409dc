package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

func TestFoldersOfOthersAreLeftAlone(t *testing.T) {
	data := t.TempDir()
	s := &config.Settings{General: config.General{Data: data}}
	ours := filepath.Join(data, "kafka", "log")
	theirs := filepath.Join(data, "postgres", "schema.sql")
	if err := errors.Join(Claim(s, "kafka"), os.Mkdir(filepath.Dir(theirs), 0o700),
		os.WriteFile(ours, nil, 0o600), os.WriteFile(theirs, nil, 0o600)); err != nil {
		t.Fatal(err)
	}

	exists := func(path string) bool { _, err := os.Stat(path); return err == nil }
	if err := Claim(s, "postgres"); !errors.Is(err, event.ErrConfig) {
		t.Errorf("claiming a foreign folder returned %v, want ErrConfig", err)
	}

	if err := emptyFolders(s, "kafka", "postgres"); !errors.Is(err, event.ErrConfig) || !exists(ours) ||
		!exists(theirs) {
		t.Errorf("a reset must delete nothing: %v, want ErrConfig", err)
	}

	if err := emptyFolders(s, "kafka"); err != nil || exists(ours) {
		t.Errorf("a reset of our own folder: %v, want no error and an empty folder", err)
	}
}
