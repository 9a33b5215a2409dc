package producer

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// The codes are declared twice, so that the documentation of this package shows their values.
func TestCodesMatchTheProcessor(t *testing.T) {
	require.Equal(t, wire.CodeInvalid, CodeInvalid)
	require.Equal(t, wire.CodePermissionDenied, CodePermissionDenied)
	require.Equal(t, wire.CodeVersionConflict, CodeVersionConflict)
	require.Equal(t, wire.CodeNotUnique, CodeNotUnique)
	require.Equal(t, wire.CodeStreamDeleted, CodeStreamDeleted)
}
