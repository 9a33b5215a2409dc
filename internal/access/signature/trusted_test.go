package signature

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
)

func TestTrustedTopics(t *testing.T) {
	trusted, err := ParseTrustedTopics("order;service=billing;roles=clerk,auditor\n*;service=legacy;tenant=acme")
	require.NoError(t, err)
	require.Equal(t, []string{"auditor", "clerk"}, trusted.ServiceOf("order").Principal.Roles)
	require.Equal(t, "legacy", trusted.ServiceOf("customer").Principal.ID)
	require.NoError(t, trusted.CheckLogs([]string{"customer", "order"}))
	require.ErrorContains(t, trusted.CheckLogs([]string{"customer", "orders"}), "customer, orders")

	for _, text := range []string{"", "none"} {
		trusted, err := ParseTrustedTopics(text)
		require.NoError(t, err)
		require.Nil(t, trusted.ServiceOf("order"), "the value %q", text)
	}
}

func TestWrongTrustedTopicsAreRefused(t *testing.T) {
	for text, want := range map[string]string{
		"order":                            "must have the form",
		";service=billing":                 "must have the form",
		"order,customer;service=billing":   "must have the form",
		"order;service=billing;role=clerk": "must have the form",
		"billing-1:SECRET;service=billing": "must have the form",
		"order;service=react":              "is a service of cqrsflow",
		"order;service=billing;roles=A":    "up to 16 roles",
		"order;service=a order;service=b":  "order is listed twice",
	} {
		_, err := ParseTrustedTopics(text)
		require.ErrorIs(t, err, event.ErrConfig, text)
		require.ErrorContains(t, err, want, text)
		require.NotContains(t, err.Error(), "SECRET")
	}
}
