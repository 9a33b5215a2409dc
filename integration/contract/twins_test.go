//go:build integration || full

package contract_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/security/secret"
)

// migrate verifies the topics as the start of each role does, and then exits.
func TestTwoSystemsCannotShareALog(t *testing.T) {
	s := newSystem(t)
	s.process.Terminate(t)
	base := slices.Clip(s.Settings)
	useKeys := func(keys ...string) { s.Settings = append(base, "CQRSFLOW_PRINCIPAL_KEYS="+strings.Join(keys, ",")) }
	first := secret.GenerateText("a")
	second := secret.GenerateText("b")
	other := secret.GenerateText("a")

	useKeys(first)
	s.start()
	useKeys(other)
	assert.Contains(t, s.run(t, "migrate").Stderr, "belongs to a system with other keys")

	s.process.Terminate(t)
	refused := s.run(t, "migrate")
	require.NotZero(t, refused.Code, "the first system need not be running")
	assert.Contains(t, s.run(t, "doctor").String(), "belongs to a system with other keys")

	// A rotation, and the replacement of a leaked key.
	useKeys(second, first)
	s.must(t, "migrate")
	useKeys(second)
	s.must(t, "migrate")
	useKeys(secret.GenerateText(regexp.MustCompile(`after-\w+`).FindString(refused.Stderr)))
	s.start()
}
