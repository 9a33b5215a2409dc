package containers

import (
	"context"
)

// file is copied into the container before it starts.
type file struct {
	path    string
	content []byte
}

// File copies a file into the container before its server starts. All users can read it.
func File(path string, content []byte) Option {
	return func(s *spec) { s.files = append(s.files, file{path, content}) }
}

// Command replaces the command that the container runs.
func Command(cmd ...string) Option { return func(s *spec) { s.Cmd = cmd } }

// Ready replaces the readiness check. The check returns nil once the server is ready.
func Ready(ready func(ctx context.Context, hostPort string) error) Option {
	return func(s *spec) { s.Ready = ready }
}
