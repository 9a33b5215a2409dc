package store

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2"
)

// Pebble finds a damaged table only when it reads that table, and the process then ends. So the damage is first
// recorded in a file. The next start refuses to open the store, and rebuilds it instead of ending in this way.

// damageFile is the name of that file, in the store's directory.
const damageFile = "DAMAGED"

// onCorruption returns the handler for damaged tables of the store in dir. The handler does not return.
func (p *Pool) onCorruption(dir string) func(pebble.DataCorruptionInfo) {
	return func(info pebble.DataCorruptionInfo) {
		if err := os.WriteFile(filepath.Join(dir, damageFile), []byte(info.Path), 0o600); err != nil {
			p.log.Fatalf("delete the damaged store %s before the next start: %s", dir, info)
		}

		p.log.Fatalf("the next start rebuilds the damaged store %s: %s", dir, info)
	}
}

// checkUndamaged returns an error if onCorruption has recorded damage for the store in dir.
func checkUndamaged(dir string) error {
	if table, err := os.ReadFile(filepath.Join(dir, damageFile)); err == nil {
		return fmt.Errorf("open the local store %s: the file %s is damaged", dir, table)
	}

	return nil
}
