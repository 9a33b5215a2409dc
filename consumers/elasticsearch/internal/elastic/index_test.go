package elastic

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

func TestAClusterWithThreeZonesGetsThreeCopies(t *testing.T) {
	client := clientOf(t, func(w http.ResponseWriter, r *http.Request) {
		var index Layout
		if r.Method == http.MethodPut {
			assert.NoError(t, json.NewDecoder(r.Body).Decode(&index))
		}

		isBalanced := index.Settings["auto_expand_replicas"] == nil && index.Settings["number_of_replicas"] == 2.0
		if r.Method == http.MethodDelete || isBalanced {
			fmt.Fprint(w, `{}`)
			return
		}

		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprint(w, `{"error":{"type":"illegal_argument_exception","reason":"Validation Failed: 1: expected max `+
			`cap on auto expand to be a multiple of total awareness attributes [3];"}}`)
	})

	builtIn := LayoutOf(&listing.List{})
	declared := builtIn.String()
	require.NoError(t, client.CheckLayout(t.Context(), "orders", builtIn))
	assert.Equal(t, declared, builtIn.String(), "a changed layout would need a new version")

	fixed := Layout{Settings: object{"number_of_replicas": 1}}
	assert.ErrorIs(t, client.CheckLayout(t.Context(), "orders", fixed), event.ErrConfig)
}
