package readstore

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
)

func TestGapsCountAllVersionsButListOnlyTheFirst(t *testing.T) {
	var found gaps
	found.include()
	for version := event.Version(2); version < 152; version++ {
		found.skip(version)
	}

	require.Nil(t, found.omitted, "no included event follows the skipped ones")

	found.include()
	found.skip(153)

	assert.EqualValues(t, 150, found.omitted.Count)
	require.Len(t, found.omitted.Versions, maxOmittedVersions)
	assert.EqualValues(t, 2, found.omitted.Versions[0])
}
