package codecheck

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"golang.org/x/mod/module"
)

// The go command refuses to download a module with a file name that some systems forbid, such as nul.go.
func TestFileNamesFitAModuleArchive(t *testing.T) {
	for _, f := range repository(t) {
		assert.NoError(t, module.CheckFilePath(f.path))
	}
}
