package server

import "github.com/cqrsflow/cqrsflow/internal/engine/deadline"

// Deadline sends a command to each stream of a list when the time in a field of its state has come.
type Deadline = deadline.Deadline
