package app

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/datadir"
	"github.com/cqrsflow/cqrsflow/internal/base/gitignore"
	"github.com/cqrsflow/cqrsflow/internal/config/devfile"
	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
)

// Secret sets *value to the content of a file in the data directory. If the file does not exist, Secret creates it with
// a random secret that begins with prefix. Secret does nothing unless the process is Local and *value is empty.
func (p *Process) Secret(value *string, file, prefix string) (err error) {
	if !p.Local || *value != "" {
		return nil
	}

	if err := datadir.Claim(p.Settings, datadir.Secrets); err != nil {
		return err
	}

	path := filepath.Join(p.Settings.General.Data, datadir.Secrets, file)
	*value, err = datadir.EnsureSecret(path, prefix)
	return err
}

// LocalSecrets returns the features' ClientSecrets that a Local process has created in a data directory, by key.
func (p *Program) LocalSecrets(dataDir string) (map[string]string, error) {
	secrets := map[string]string{}
	for _, feature := range p.Features {
		for key, file := range feature.ClientSecrets {
			content, err := os.ReadFile(filepath.Join(dataDir, datadir.Secrets, file))
			if errors.Is(err, fs.ErrNotExist) {
				continue
			}
			if err != nil {
				return nil, fmt.Errorf("read the setting %s of dev: %w", key, err)
			}

			secrets[key] = string(content)
		}
	}

	return secrets, nil
}

// DevFile returns the addresses and secrets that the command line needs to use a Local process and its servers.
func (p *Process) DevFile() devfile.File {
	settings := p.Settings
	secrets := map[string]string{}
	for _, feature := range p.Program.Features {
		for key := range feature.ClientSecrets {
			secrets[key] = settings.Text(key)
		}
	}

	return devfile.File{
		PID:           os.Getpid(),
		Server:        p.URL,
		Ops:           baseURL(p.opsPort.Addr().String()),
		Kafka:         settings.Kafka.Brokers[0],
		Prefix:        settings.General.Prefix,
		Postgres:      settings.Postgres.URL,
		Token:         settings.Client.Token,
		PrincipalKeys: settings.Principals.Keys,
		Secrets:       secrets,
		Started:       time.Now().UTC(),
	}
}

// writeDevFile writes the DevFile to the data directory. The file is removed after the roles have stopped. It
// also keeps that file, the secrets and the data of the process out of Git.
func (p *Process) writeDevFile(context.Context) error {
	dir := p.Settings.General.Data
	private := []string{devfile.Name, datadir.Secrets, datadir.Outbox, datadir.Kafka, datadir.Postgres, datadir.Stores}
	if err := gitignore.Entries(dir, private...); err != nil {
		return err
	}

	if err := devfile.Write(dir, p.DevFile()); err != nil {
		return err
	}

	p.Group.OnClose(devfile.Name, func() error { return devfile.Remove(dir) })
	return nil
}

// CreateForeignTopic creates a topic for a Local process, which has no other team to create it.
func (p *Process) CreateForeignTopic(ctx context.Context, topic string, partitions int32) error {
	if p.SharesKafka {
		return fmt.Errorf("%w: the topic %s has no prefix, so it could belong to somebody else; use containers, or "+
			"set cqrsflowtest.Servers.Exclusive if only these tests use that Kafka", event.ErrConfig, topic)
	}

	return foreigntopic.CreateForDevelopment(ctx, p.Client, topic, partitions)
}
