package httpapi

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/wire"
)

func TestARejectionDuringAnUpdateInvitesARetry(t *testing.T) {
	for code, status := range map[string]int{
		wire.CodeNotPrepared:      http.StatusServiceUnavailable,
		wire.CodeUnknownField:     http.StatusServiceUnavailable,
		wire.CodePermissionDenied: http.StatusForbidden,
	} {
		assert.Equal(t, status, api.ProblemOfRejection(&event.Rejection{Code: code}).Status, code)
	}
}
