package wire_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

func TestEachSpellingOfAnIDLeadsToTheOther(t *testing.T) {
	for bare, quoted := range map[string]string{
		`k`:      `"k"`,
		` k `:    `" k "`,
		`a"b\c`:  `"a\"b\\c"`,
		`"`:      `"\""`,
		`""`:     `"\"\""`,
		`"k`:     `"\"k"`,
		`"a"b"`:  `"\"a\"b\""`,
		`"a\b"`:  `"\"a\\b\""`,
		`"k\"`:   `"\"k\\\""`,
		`"k";v1`: `"\"k\";v1"`,
	} {
		for id, want := range map[string]string{bare: quoted, quoted: bare} {
			other, ok := wire.AppendOtherSpelling(nil, id)
			assert.True(t, ok, id)
			assert.Equal(t, want, string(other))
		}
	}
}

func TestSomeIDsHaveOneSpelling(t *testing.T) {
	for _, id := range []string{`once:k`, `"once:k"`, `"\"k\""`} {
		_, ok := wire.AppendOtherSpelling(nil, id)
		assert.False(t, ok, id)
	}
}
