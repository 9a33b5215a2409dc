package main

import (
	"os"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
)

func isKeyed() bool { return os.Getenv(bank.KeyedEnv) == "true" }

// boundary returns the boundary of the accounts and cards.
func boundary() decider.Option {
	if isKeyed() {
		return decider.KeyedBoundary("bank")
	}

	return decider.Boundary("bank")
}

// unique returns the unique constraint that fits the boundary.
func unique(field string) decider.Option {
	if isKeyed() {
		return decider.UniquePerKey(field)
	}

	return decider.Unique(field)
}
