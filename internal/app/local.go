package app

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/dirlock"
	"github.com/cqrsflow/cqrsflow/internal/config/devfile"
)

// Folders in the data directory. Only these are ever emptied, and only if they are marked (folderMark).
const (
	KafkaDir    = "kafka"
	PostgresDir = "postgres"
	// SecretsDir has the secrets of a local process, OutboxDir its mails.
	SecretsDir = "identity"
	OutboxDir  = "outbox"
	// storesDir has the local stores of command processors, instancesDir a locked file for each process.
	storesDir    = "stores"
	instancesDir = "processes"
)

// ResetData deletes the data of earlier runs, but no other files in the directory.
func (p *Process) ResetData() error {
	return emptyFolders(p.Settings, KafkaDir, PostgresDir, storesDir, instancesDir, SecretsDir, OutboxDir)
}

// lockData takes the data directory for a process with embedded servers.
func (p *Process) lockData() (err error) {
	s := p.Settings
	if s.General.Data, err = filepath.Abs(s.General.Data); err != nil {
		return err
	}

	lock, err := lockDir(s, s.General.Data, devfile.Lock)
	if errors.Is(err, dirlock.ErrLocked) {
		return fmt.Errorf(
			"%w: another cqrsflow is running its servers in this directory: %w; stop it, or choose another with %s",
			event.ErrConfig, err, s.Name("data"))
	}

	if err != nil {
		return err
	}

	p.Group.OnClose("data directory", lock.Release)
	return devfile.Remove(s.General.Data) // a killed process may have left it, and client commands would use it
}

// Secret fills an empty setting of a Local process from a file in the data directory. A new secret begins with head.
func (p *Process) Secret(value *string, file, head string) (err error) {
	if !p.Local || *value != "" {
		return nil
	}

	if err := ClaimFolders(p.Settings, SecretsDir); err != nil {
		return err
	}

	*value, err = ensureSecret(filepath.Join(p.Settings.General.Data, SecretsDir, file), head)
	return err
}

// DevFile returns what the command line needs to find a Local process and its servers.
func (p *Process) DevFile() devfile.File {
	s := p.Settings
	return devfile.File{
		PID:           os.Getpid(),
		Server:        p.URL,
		Ops:           baseURL(p.opsPort.Addr().String()),
		Kafka:         s.Kafka.Brokers[0],
		Prefix:        s.General.Prefix,
		Postgres:      s.Postgres.URL,
		Token:         s.Client.Token,
		PrincipalKeys: s.Principals.Keys,
		Started:       time.Now().UTC(),
	}
}

// announce writes the DevFile, which stays until the roles have stopped.
func (p *Process) announce(context.Context) error {
	dir := p.Settings.General.Data
	if err := devfile.Write(dir, p.DevFile()); err != nil {
		return err
	}

	p.Group.OnClose(devfile.Name, func() error { return devfile.Remove(dir) })
	return nil
}
