package datadir

import (
	"errors"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

// Two processes with the same name in one data directory would fence each other. The second one does not start.
func TestInstanceNamedTwice(t *testing.T) {
	cfg := &config.Settings{General: config.General{Data: t.TempDir()}, Processor: config.Processor{Instance: "pod-0"}}
	lock, err := LockInstance(cfg)
	if err != nil || cfg.Processor.Instance != "pod-0" {
		t.Fatalf("got the instance %s, %v, want pod-0", cfg.Processor.Instance, err)
	}

	if _, err := LockInstance(cfg); !errors.Is(err, event.ErrConfig) ||
		!strings.Contains(err.Error(), config.Name("processor.instance")) {
		t.Errorf("the second process with the name: %v, want ErrConfig that names the setting", err)
	}

	if err := lock.Release(); err != nil {
		t.Fatal(err)
	}

	if lock, err = LockInstance(cfg); err != nil {
		t.Fatalf("after the first has ended: %v", err)
	}

	_ = lock.Release()
}
