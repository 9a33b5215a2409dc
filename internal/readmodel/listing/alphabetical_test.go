package listing_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

func TestAlphabeticalKey(t *testing.T) {
	names := []string{"", "adam", "Adam", "de Vries", "Émile", "Eve", "Zoe"}
	assert.True(t, slices.IsSortedFunc(names, func(a, b string) int {
		return strings.Compare(listing.AlphabeticalKey(a), listing.AlphabeticalKey(b))
	}))

	assert.Equal(t, "164c15ef00000020003200200000080202", listing.AlphabeticalKey("Éa"),
		"the keys are stored, so a library that changes them needs a new format of lists and tables")
}
