//go:build integration || full

// Package application_test runs whole applications inside the test process, through the API of package cqrsflow.
package application_test

import (
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
)

func TestMain(m *testing.M) { pgtest.Main(m) }
