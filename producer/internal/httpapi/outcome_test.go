package httpapi

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

func TestTheStatusOfARejectionFollowsFromItsCode(t *testing.T) {
	for code, status := range map[string]int{
		wire.CodePermissionDenied:  http.StatusForbidden,
		wire.CodeUnknownCommand:    http.StatusNotFound,
		wire.CodeStreamUndecodable: http.StatusInternalServerError,
		"order_not_paid":           http.StatusConflict,
	} {
		assert.Equal(t, status, api.ProblemOfRejection(&event.Rejection{Code: code}).Status, code)
	}
}
